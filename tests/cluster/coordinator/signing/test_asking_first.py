"""The most recent signers are asked first. The others are asked when those do not approve, or after the payment."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.spends import payment
from worlds.values import replace
from worlds.wire import Envelope, honest
from worlds.world import ScriptedJudge, World

from cluster.coordinator.signing.asking import PATIENCE_MS
from cluster.coordinator.signing.news import BATCH_MS, RUN
from cluster.protocol.messages.codec import MessageSigner, open_message
from cluster.protocol.messages.kinds import Decision, Final, Kind, Propose
from cluster.protocol.records.journal import JudgedRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.requests.ticket import State


class Asked(World):
    """A world that records which nodes received a proposal, and in which a node can ignore or refuse requests."""

    def __init__(self) -> None:
        self.deaf: set[str] = set()
        self.minds: dict[str, Decision] = {}
        self.delay_ms = 0
        super().__init__(hook=self.carry, judges=self.mind)

    def mind(self, name: str) -> ScriptedJudge:
        return ScriptedJudge(name, lambda subject, said: self.minds.get(name, Decision.APPROVE))

    def carry(self, envelope: Envelope) -> Iterator[Envelope]:
        if envelope.addressee not in self.deaf:
            yield from (replace(one, delay_ms=one.delay_ms + self.delay_ms) for one in honest(envelope))

    def heard(self, name: str, kind: Kind) -> int:
        """Count the messages of one kind that the coordinator sent to a node."""
        coord, node = self.seats["coord"], self.seats[name].identity.public
        return sum(
            open_message(one.letter, one.signature, coord.identity.public).header.kind is kind
            for one in coord.said
            if one.addressee == node
        )


@pytest.fixture(name="paid")
def _paid() -> tuple[Asked, Wallet, str]:
    """Return a cluster that has made one payment, its wallet, and the node that did not sign."""
    world = Asked()
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, label="first"))
    assert world.run(lambda: view.final is not None)
    world.run(ms=100)
    request_id = view.subject.request_id
    spare = next(n for n in world.node_names if not world.node(n).signing.tickets.trace(request_id).signed)
    return world, wallet, spare


def pay(world: Asked, wallet: Wallet, label: str) -> tuple[bytes, int]:
    """Make a payment, and return its request id and duration."""
    began = world.now.monotonic_ms
    view = world.request(wallet, payment(wallet, label=label))
    assert world.run(lambda: view.final is not None)
    took_ms = world.now.monotonic_ms - began
    world.run(ms=100)
    return view.subject.request_id, took_ms


def test_who_is_not_needed_hears_of_the_payment_and_says_nothing(paid: tuple[Asked, Wallet, str]) -> None:
    world, wallet, spare = paid
    said = len(world.seats[spare].said)
    request_id, _ = pay(world, wallet, "second")
    kinds = [
        open_message(o.letter, o.signature, world.seats[spare].identity.public).header.kind
        for o in world.seats[spare].said[said:]
    ]
    assert not {Kind.VERDICT, Kind.NONCES} & set(kinds)
    trace = world.node(spare).signing.tickets.trace(request_id)
    assert trace.state is State.FINAL
    assert trace.decision is Decision.APPROVE
    assert any(
        isinstance(e := read(r), JudgedRecord) and e.request_id == request_id for r in world.seats[spare].disk
    )


def run_of(world, wallet, count):
    ids = []
    for number in range(count):
        view = world.request(wallet, payment(wallet, label=f"run {number}"))
        assert world.run(lambda view=view: view.final is not None)
        ids.append(view.subject.request_id)
    return ids


def test_of_a_run_of_payments_it_hears_together_and_misses_none(paid):
    world, wallet, spare = paid
    before = world.heard(spare, Kind.FINAL)
    ids = run_of(world, wallet, RUN + 2)
    assert world.heard(spare, Kind.FINAL) == before + RUN
    world.run(ms=BATCH_MS + 20)
    assert {world.node(spare).signing.tickets.trace(one).state for one in ids} == {State.FINAL}


def test_it_has_heard_of_the_whole_run_before_it_judges_the_next(paid):
    world, wallet, spare = paid
    ids = run_of(world, wallet, RUN + 2)
    world.minds[next(name for name in world.node_names if name != spare)] = Decision.REFUSE
    ids.append(pay(world, wallet, "next")[0])
    judged = [e.request_id for e in map(read, world.seats[spare].disk) if isinstance(e, JudgedRecord)]
    assert judged[1:] == ids


def test_a_wait_ends_with_the_payment(paid: tuple[Asked, Wallet, str]) -> None:
    """Otherwise an entry would be kept forever for each payment that a node would have delayed."""
    world, wallet, spare = paid
    world.minds[spare] = Decision.WAIT
    request_id, _ = pay(world, wallet, "second")
    tickets = world.node(spare).signing.tickets
    trace = tickets.trace(request_id)
    assert trace is not None
    assert (trace.state, trace.decision) == (State.FINAL, Decision.WAIT)
    assert not tickets._waits.spend_ids


def test_the_client_sees_who_was_not_asked(paid: tuple[Asked, Wallet, str]) -> None:
    world, wallet, spare = paid
    view = world.request(wallet, payment(wallet, label="second"))
    assert world.run(lambda: view.final is not None)
    reaches = {world.roster.name_of(node): seen.reach for node, seen in view.nodes.items()}
    assert reaches == {name: "not-asked" if name == spare else "online" for name in world.node_names}


@pytest.mark.parametrize("decision", [Decision.REFUSE, Decision.ASK, Decision.WAIT])
def test_all_are_asked_at_once_when_one_does_not_approve(
    paid: tuple[Asked, Wallet, str], decision: Decision
) -> None:
    world, wallet, spare = paid
    other = next(name for name in world.node_names if name != spare)
    world.minds[other] = decision
    _, took_ms = pay(world, wallet, "second")
    assert took_ms < PATIENCE_MS
    asked = world.heard(spare, Kind.PROPOSE)
    _, took_ms = pay(world, wallet, "third")  # after that everybody is asked, and the two that agree sign
    assert world.heard(spare, Kind.PROPOSE) == asked + 1
    world.minds.clear()


def test_a_silent_one_costs_a_second(paid: tuple[Asked, Wallet, str]) -> None:
    world, wallet, spare = paid
    world.deaf.add(next(name for name in world.node_names if name != spare))
    _, took_ms = pay(world, wallet, "second")
    assert PATIENCE_MS <= took_ms < 2 * PATIENCE_MS
    _, took_ms = pay(world, wallet, "third")
    assert took_ms < PATIENCE_MS


def test_an_end_that_is_a_lie_costs_no_verdict(paid: tuple[Asked, Wallet, str]) -> None:
    world, wallet, spare = paid
    world.stop("coord")
    view = world.request(wallet, payment(wallet, label="second"))
    request = view.request
    message_signer = MessageSigner(world.seats["coord"].identity, world.roster.cluster_id, b"evil" * 4)
    ids = {"wallet_id": wallet.wallet_id, "request_id": view.subject.request_id}
    node, said = world.seats[spare], len(world.seats[spare].said)
    for kind, body in ((Kind.FINAL, Final(((bytes(64),),), (0, 1), b"no")), (Kind.PROPOSE, Propose(request))):
        message = message_signer.send(
            kind, node.identity.public, body, expires_at_ms=world.now.wall_ms + 60_000, **ids
        )
        coord = world.seats["coord"].identity.public
        step = world.node(spare).receive(coord, message.letter, message.signature, world.now, world.entropy())
        world.perform(spare, step)
    kinds = [open_message(o.letter, o.signature, node.identity.public).header.kind for o in node.said[said:]]
    assert [kind for kind in kinds if kind is not Kind.BOARD][:2] == [Kind.VERDICT, Kind.NONCES]
    assert world.node(spare).signing.tickets.whole[view.subject.request_id].state is State.OPEN


def test_where_all_payments_take_long_nobody_is_asked_in_vain(paid: tuple[Asked, Wallet, str]) -> None:
    world, wallet, spare = paid
    world.delay_ms = 300
    pay(world, wallet, "second")  # the others are asked after a second
    for label in ("third", "fourth"):
        asked = world.heard(spare, Kind.PROPOSE)
        view = world.request(wallet, payment(wallet, label=label))
        began = world.now.monotonic_ms
        while view.final is None:
            assert world.heard(spare, Kind.PROPOSE) == asked or world.coordinator.signing.jobs.trace(
                view.subject.request_id
            )
            world.step()
        assert world.now.monotonic_ms - began > PATIENCE_MS
        world.run(ms=2000)


def test_who_cannot_listen_just_then_hears_of_the_payment_later(
    paid: tuple[Asked, Wallet, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    world, wallet, spare = paid
    monkeypatch.setattr(type(world.node(spare).heads), "speaks", property(lambda heads: heads is not mute))
    mute = world.node(spare).heads
    request_id, _ = pay(world, wallet, "second")
    tickets = world.node(spare).signing.tickets
    assert tickets.trace(request_id) is None
    mute = None
    world.run(ms=15_000)
    assert tickets.trace(request_id).state is State.FINAL


def test_a_message_just_before_its_patience_ends_does_not_make_it_spin(
    paid: tuple[Asked, Wallet, str],
) -> None:
    world, wallet, _ = paid
    world.deaf = set(world.node_names)
    world.request(wallet, payment(wallet, label="second"))
    assert world.run(world.coordinator.signing.jobs.open)
    for ms in (PATIENCE_MS - 30, 40):
        world.advance(ms)
        assert world.coordinator.tick(world.now, world.entropy()).wake_at_ms > world.now.monotonic_ms
