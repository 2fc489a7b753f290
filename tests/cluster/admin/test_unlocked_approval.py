"""An approval from an unlocked terminal counts only in a tier that allows it."""

from __future__ import annotations

import os

import pytest
from msgspec import to_builtins
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.terminals import ask_sessions
from worlds.world import TestIdentity

from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.admin.sessions import Sessions, token_digest
from cluster.devices.client_views import SigningView
from cluster.errors import AuthenticationError
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.journal import UnlockedAnswerRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer

LIFE_MS = 15 * 60_000
SMALL = FRIENDS.replace(
    "when: {pays_only: [friends, own]}\n    then: approve",
    "when: {pays_only: [friends, own], sent_up_to: 50_000sat}\n    then: ask\n    unlocked: true\n"
    "  - name: larger\n    when: {pays_only: [friends, own]}\n    then: ask",
)


class Terminal:
    """The first node's handler, and its owner at an unlocked terminal."""

    def __init__(self, world: PolicedWorld) -> None:
        self.world, self.owner, self.token = world, TestIdentity("node0"), os.urandom(32)
        self.sessions = Sessions(self.owner.public)
        self.handler = NodeHandler(
            world.node("node0"), b"", world.watch.judges["node0"], sessions=self.sessions
        )
        challenge = ask_sessions(
            self.sessions, {"do": "session-challenge"}, world.now, world.entropy()
        ).challenge
        asked = {
            "do": "unlock",
            "digest": token_digest(self.token).hex(),
            "life_ms": LIFE_MS,
            "challenge": challenge,
        }
        ask_sessions(self.sessions, proof_of(asked, self.owner.sign), world.now, b"")

    def send(self, do: str, **more: object) -> object:
        """Send a request that is authenticated only by the session token."""
        request = {"do": do, "token": self.token.hex(), **more}
        facts, step = self.handler.handle(request, self.world.now, self.world.entropy())
        if step is not None:
            self.world.perform("node0", step)
        return to_builtins(facts)

    def yes(self, subject: bytes) -> object:
        return self.send("answer", id=subject.hex(), yes=True)


@pytest.fixture
def world() -> PolicedWorld:
    return PolicedWorld(SMALL)


def asked(world: PolicedWorld, wallet: Wallet, sats: int, label: str = "coin") -> SigningView:
    view = world.request(wallet, payment(wallet, script=STRANGER, amount_sats=sats, label=label))
    assert world.run(
        lambda: all(world.node(name).ticket(view.subject.request_id) for name in world.node_names)
    )
    return view


def decision(world: PolicedWorld, view: SigningView) -> Decision:
    ticket = world.node("node0").ticket(view.subject.request_id)
    assert ticket is not None
    return ticket.judgement.decision


def test_a_small_payment_is_approved_without_the_passphrase(world: PolicedWorld) -> None:
    wallet = world.make_wallet()
    handler, view = Terminal(world), asked(world, wallet, 40_000)
    handler.yes(view.subject.request_id)
    assert decision(world, view) is Decision.APPROVE
    kept = [read(record) for record in world.seats["node0"].disk if record.kind == "unlocked-answer"]
    assert [type(one) for one in kept] == [UnlockedAnswerRecord]
    world.restart("node0")
    world.answer("node1", Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None), "the yes outlasts a restart"


def test_a_larger_payment_wants_the_passphrase(world: PolicedWorld) -> None:
    wallet = world.make_wallet()
    handler, view = Terminal(world), asked(world, wallet, 50_001)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
        handler.yes(view.subject.request_id)
    assert decision(world, view) is Decision.ASK


def test_a_stricter_policy_asks_again_after_an_approval_without_the_passphrase(world: PolicedWorld) -> None:
    wallet = world.make_wallet()
    handler, view = Terminal(world), asked(world, wallet, 40_000)
    handler.yes(view.subject.request_id)
    assert decision(world, view) is Decision.APPROVE
    world.propose_policy("node0", SMALL.replace("    unlocked: true\n", ""))
    world.run(ms=1_000)
    assert decision(world, view) is Decision.ASK
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
        handler.yes(view.subject.request_id)
    world.answer("node0", Answer(view.subject.request_id, True))
    assert decision(world, view) is Decision.APPROVE


def test_nothing_else_of_the_owners_goes_by_a_token(world: PolicedWorld) -> None:
    charter = world.charter()
    world.propose(charter)
    subject = digest(encode(charter))
    assert world.run(lambda: all(world.node(name).plan(subject) for name in world.node_names))
    handler = Terminal(world)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
        handler.yes(subject)
    for do, more in {
        "confirm-clock": {},
        "confirm-date": {"shown_ms": world.now.wall_ms},
        "thaw": {"wallet": "savings"},
        "give-grant": {"grant": "00", "signature": "00"},
        "set-policy": {"text": SMALL, "base": "", "wallet": ""},
        "end-quarantine": {"peer": ""},
    }.items():
        with pytest.raises(AuthenticationError):
            handler.send(do, **more)


def test_a_lock_the_time_and_a_restart_end_it(world: PolicedWorld) -> None:
    wallet = world.make_wallet()
    view = asked(world, wallet, 40_000)
    late, locked, restarted = Terminal(world), Terminal(world), Terminal(world)
    ask_sessions(locked.sessions, {"do": "lock"}, world.now, b"")
    restarted.token = os.urandom(32)
    for handler in (locked, restarted):
        with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
            handler.yes(view.subject.request_id)
    request = {"do": "answer", "id": view.subject.request_id.hex(), "yes": True, "token": late.token.hex()}
    after = Now(world.now.wall_ms + LIFE_MS, world.now.monotonic_ms + LIFE_MS)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        late.handler.handle(request, after, world.entropy())
    fresh = NodeHandler(world.node("node0"), b"", world.watch.judges["node0"])
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        fresh.handle(request, world.now, world.entropy())
    assert decision(world, view) is Decision.ASK
