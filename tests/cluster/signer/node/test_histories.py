"""After any history, a node's records load and reproduce its state.

`ASSENT_HISTORIES=500` sets the number of random histories.
"""

from __future__ import annotations

import contextlib
import os
from random import Random

import pytest
from worlds.company import HEAD, PEOPLE
from worlds.evil import EvilCoordinator
from worlds.policed import PolicedWorld
from worlds.repeats import FEW
from worlds.spends import STRANGER, payment
from worlds.twins import unlike
from worlds.wire import Envelope, Hook, honest
from worlds.world import ScriptedJudge, World

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.requests.subject import Subject
from cluster.signer.node.owner_commands import Answer, Freeze, NothingToAnswer, Thaw

HOUR_MS = 3_600_001


def asks(subject: Subject, said: bool | None) -> Decision:
    if said is None:
        return Decision.ASK
    return Decision.APPROVE if said else Decision.REFUSE


def reopened() -> tuple[World, bytes]:
    """Have the owner reject a spend, and then approve it when the client asks again."""
    world = World(judges=lambda name: ScriptedJudge(name, asks))
    wallet = world.make_wallet()
    psbt = payment(wallet, label="asked")
    first = world.request(wallet, psbt)
    world.run(lambda: bool(world.node("node0").questions(world.now)))
    world.answer("node0", Answer(first.subject.request_id, False))
    again = world.request(wallet, psbt, "please").subject.request_id
    world.run(ms=1_000)
    assert world.node("node0").ticket(again).state == "refused"
    world.answer("node0", Answer(again, True))
    world.advance(HOUR_MS)
    world.run(ms=10_000)
    assert world.node("node0").ticket(again).state == "open"
    return world, again


def test_a_rejection_that_was_taken_back_twice_lets_a_node_start() -> None:
    world, again = reopened()
    world.answer("node0", Answer(again, False))
    wallet = next(iter(world.node("node0").keygen.wallets.values()))
    world.request(wallet, payment(wallet, label="another"))
    world.run(ms=1_000)
    world.answer("node0", Answer(again, True))
    world.restart("node0")


def test_a_late_end_of_a_closed_request_lets_a_node_start() -> None:
    """A request is rejected, approved and expires. After another request, the node learns that the first was signed."""
    world = World(judges=lambda name: ScriptedJudge(name, asks))
    wallet = world.make_wallet()
    first = world.request(wallet, payment(wallet, label="asked"), life_ms=2 * HOUR_MS)
    first_id = first.subject.request_id
    world.run(lambda: all(world.node(name).questions(world.now) for name in world.node_names))
    world.answer("node0", Answer(first_id, False))
    world.answer("node0", Answer(first_id, True))
    late: list[Envelope] = []

    def cut_off(e: Envelope) -> list[Envelope]:
        if "node0" not in (e.sender, e.addressee):
            return [e]
        if e.kind is Kind.FINAL:
            late.append(e)
        return []

    world.hook = cut_off
    world.answer("node1", Answer(first_id, True))
    world.answer("node2", Answer(first_id, True))
    assert world.run(lambda: first.final is not None)
    world.advance(2 * HOUR_MS)
    world.run(ms=10_000)
    assert world.node("node0").ticket(first_id).state == "closed"
    world.hook = honest
    world.request(wallet, payment(wallet, label="another"))
    world.run(ms=10_000)
    key = world.seats["coord"].identity.public
    final = open_message(late[0].letter, late[0].signature, key).body
    EvilCoordinator(world).tell("node0", Kind.FINAL, final, wallet_id=wallet.wallet_id, request_id=first_id)
    assert world.node("node0").signing.tickets.ended[first_id].state == "final"
    world.restart("node0")


DELAY = f"""\
schema: 1
name: delay
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: {{wait: {{delay: 6h}}}}
"""


class Unvouched(PolicedWorld):
    vouched = False


def test_a_wait_ends_with_its_request_though_the_node_was_restarted_before_it_was_proven() -> None:
    world = Unvouched(DELAY)
    wallet = world.make_wallet()
    world.run(ms=5_000)
    psbt = payment(wallet, script=STRANGER)

    def without(*kinds: Kind) -> Hook:
        return lambda e: [] if e.addressee == "node0" and e.kind in kinds else [e]

    world.hook = without(Kind.HEAD_RELAY)
    world.restart("node0")
    world.request(wallet, psbt, life_ms=30 * 60_000)
    world.run(ms=3_000)
    world.hook = without(Kind.PROPOSE, Kind.CLOCK_RELAY)
    world.restart("node0")
    world.run(ms=20_000)
    world.hook = honest
    world.run(ms=20_000)
    world.advance(31 * 60_000)
    world.run(ms=5_000)
    world.advance(6 * 3_600_000)
    world.run(ms=5_000)
    again = world.request(wallet, psbt, "again")
    world.run(ms=3_000)
    assert world.node("node0").ticket(again.subject.request_id).judgement.decision is Decision.WAIT


HISTORIES = int(os.environ.get("ASSENT_HISTORIES", "1" if FEW else "4"))
POLICIES = (HEAD + "    then: {ask: owner}\n", HEAD + "    then: {wait: {delay: 2h, cancel: [board]}}\n")
MINUTE_MS = 60_000


class History:
    """A world with random events on the requests for two spends, in which final results reach the first node late."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.world = PolicedWorld(self.random.choice(POLICIES), people=PEOPLE, seed=seed)
        self.wallet = self.world.make_wallet()
        self.psbts = [payment(self.wallet, script=STRANGER, label=label) for label in "ab"]
        self.subjects: list[Subject] = []
        self.late: list[Envelope] = []
        self.world.hook = self.hold_back
        self.world.run(ms=3_000)

    def hold_back(self, envelope: Envelope) -> list[Envelope]:
        if (envelope.addressee, envelope.kind) != ("node0", Kind.FINAL):
            return [envelope]
        self.late.append(envelope)
        return []

    def ask(self) -> None:
        life_ms = self.random.choice((20, 90, 300, 1_440)) * MINUTE_MS
        note = str(len(self.subjects))
        view = self.world.request(self.wallet, self.random.choice(self.psbts), note, life_ms=life_ms)
        self.subjects.append(view.subject)

    def answer(self) -> None:
        if self.subjects:
            name = self.random.choice(("node0", "node0", "node0", "node1", "node2"))
            said = Answer(self.random.choice(self.subjects).request_id, self.random.random() < 0.6)
            self.world.answer(name, said)

    def freeze(self) -> None:
        self.world.answer("node0", self.random.choice((Freeze, Thaw))(self.wallet.wallet_id))

    def wait(self) -> None:
        self.world.advance(self.random.choice((5, 30, 61, 125)) * MINUTE_MS)

    def set_clock_back(self) -> None:
        now = self.world.now
        self.world.now = Now(now.wall_ms - self.random.choice((10, 70)) * MINUTE_MS, now.monotonic_ms)

    def bring_a_final(self) -> None:
        if self.late:
            late = self.random.choice(self.late)
            key = self.world.seats["coord"].identity.public
            message = open_message(late.letter, late.signature, key)
            about = {"wallet_id": message.header.wallet_id, "request_id": message.header.request_id}
            EvilCoordinator(self.world).tell("node0", Kind.FINAL, message.body, **about)

    def restart(self) -> None:
        self.world.restart("node0")

    def snapshot(self) -> None:
        self.world.snapshot("node0")

    def go_on(self) -> None:
        acts = (
            self.ask,
            self.answer,
            self.answer,
            self.wait,
            self.freeze,
            self.set_clock_back,
            self.bring_a_final,
        )
        with contextlib.suppress(NothingToAnswer):
            self.random.choice((*acts, self.ask, self.answer, self.wait, self.restart, self.snapshot))()
        self.world.run(ms=1_500)


@pytest.mark.parametrize("seed", range(HISTORIES))
def test_whatever_happened_the_records_say_what_the_node_knew(seed: int) -> None:
    history = History(seed)
    for _ in range(20):
        history.go_on()
        assert unlike(history.world) == ""
