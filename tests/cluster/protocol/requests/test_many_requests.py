"""The cost of a new request does not grow with the number of finished requests."""

from __future__ import annotations

import sys
import tracemalloc
from collections.abc import Callable, Iterator
from types import FrameType

import pytest
from worlds.spends import payment
from worlds.world import ScriptedJudge, World

import taproot
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Decision, Kind, Request
from cluster.protocol.records.journal import (
    ClosedRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import note, read
from cluster.protocol.requests import subject as subjects
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, NothingToAnswer

ENDED = 3_000


def asks(subject: Subject, said: bool | None) -> Decision:
    if said is None:
        return Decision.ASK
    return Decision.APPROVE if said else Decision.REFUSE


def calls_of(act: Callable[[], object]) -> int:
    """Count the Python function calls of an action, which measures its cost without a clock."""
    counted = 0

    def count(frame: FrameType, event: str, argument: object) -> None:
        nonlocal counted
        counted += event == "call"

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        act()
    finally:
        sys.setprofile(before)
    return counted


def sign(world: World, wallet: Wallet, label: str) -> SigningView:
    view = world.request(wallet, payment(wallet, label=label))
    assert world.run(lambda: view.final is not None)
    world.run(ms=100)
    return view


def ended(world: World, wallet: Wallet, count: int) -> Iterator[list[Body]]:
    """Return the records of finished requests, each with an unparseable 4 KiB PSBT."""
    message_signer = MessageSigner(world.seats["client"].identity, world.roster.cluster_id, bytes(16))
    coord = world.seats["coord"].identity.public
    at_ms = world.now.wall_ms
    for i in range(count):
        request_id = i.to_bytes(32, "big")
        message = message_signer.send(
            Kind.REQUEST,
            coord,
            Request(request_id * 128, "", bytes(32)),
            wallet_id=wallet.wallet_id,
            request_id=request_id,
            expires_at_ms=at_ms + 86_400_000,
        )
        yield [RequestRecord(at_ms, message), *ending(i, at_ms, request_id)]


def ending(i: int, at_ms: int, request_id: bytes) -> list[Body]:
    """Return a refused, closed or final ending, in rotation. A final one is booked and has used an address."""
    judged = JudgedRecord(at_ms, request_id, request_id, int(Decision.REFUSE), ("policy-x",), bytes(32))
    if i % 3 == 0:
        return [judged]
    if i % 3 == 1:
        return [ClosedRecord(at_ms, request_id, "request-expired")]
    coins = ((request_id, 0),)
    signed = SignedRecord(
        at_ms, request_id, request_id, request_id, bytes(32), (), (), at_ms, bytes(32), 1_000, coins, 500,
        (), "client", None, b"", b"", i, i,
    )  # fmt: skip
    return [signed, FinalRecord(at_ms, request_id, ((bytes(64),),), (0, 1), b"tx", i, i)]


def fill(world: World, wallet: Wallet) -> None:
    """Stop all machines, give each these records, and start it again."""
    for name in (*world.node_names, "coord"):
        world.stop(name)
    for entries in ended(world, wallet, ENDED):
        for entry in entries:
            record = note(entry, wallet.wallet_id)
            for name in world.node_names:
                world.seats[name].disk.append(record)
            if not isinstance(entry, JudgedRecord | SignedRecord):
                world.seats["coord"].disk.append(record)
            elif isinstance(entry, JudgedRecord):
                closed = ClosedRecord(entry.at_ms, entry.request_id, "refused")
                world.seats["coord"].disk.append(note(closed, wallet.wallet_id))


def test_ended_requests_cost_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()
    wallet = world.make_wallet()
    sign(world, wallet, "warm")
    before = calls_of(lambda: sign(world, wallet, "before"))
    fill(world, wallet)
    read_psbts = 0
    whole = taproot.read_spend

    def counted(*args: object, **kwargs: object) -> taproot.Spend:
        nonlocal read_psbts
        read_psbts += 1
        return whole(*args, **kwargs)  # type: ignore[arg-type]

    monkeypatch.setattr(subjects, "read_spend", counted)
    for name in (*world.node_names, "coord"):
        tracemalloc.start()
        world.restart(name)
        kept, _ = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert kept < ENDED * 2_500, "far less than the PSBTs"
    assert read_psbts == 0
    for name in world.node_names:
        known = world.node(name).keygen.wallets[wallet.wallet_id]
        assert (known.next_receive, known.next_change) == (ENDED - 1, ENDED - 1)
        booked = world.watch.judges[name].booked
        assert len(booked) >= ENDED // 3
        assert len(world.node(name).signing.tickets.ended) == ENDED + 2
        assert not world.node(name).signing.tickets.whole
    assert len(world.coordinator.signing.jobs.ended) == ENDED + 2
    world.advance(3_600_001)  # the quota of failed requests is full
    world.run(ms=20_000)
    sign(world, wallet, "the first after a start")
    after = calls_of(lambda: sign(world, wallet, "after"))
    assert after < before + ENDED / 4


def test_in_a_run_too_what_ended_is_only_a_trace() -> None:
    """A final request shrinks at once, and a failed one after an hour so that its owner can ask why. No PSBT is
    kept.
    """
    world = World()
    wallet = world.make_wallet()
    paid = sign(world, wallet, "paid").subject
    done = paid.request_id
    world.stop("node1")
    world.stop("node2")
    unsigned = world.request(wallet, payment(wallet, label="alone"), life_ms=5_000).subject.request_id
    world.run(ms=30_000)
    tickets, jobs = world.node("node0").signing.tickets, world.coordinator.signing.jobs
    assert (set(tickets.whole), set(jobs.whole)) == ({unsigned}, {unsigned})
    world.advance(3_600_001)
    world.run(ms=10_000)
    for request_store in (tickets, jobs):
        assert not request_store.whole
        assert {done, unsigned} <= set(request_store.ended)
        assert request_store.ended[done].state == "final"
        assert repr(paid.psbt)[2:-1] not in repr(request_store.ended[done])


def test_a_start_keeps_answers_budgets_and_what_is_open() -> None:
    """Summaries of finished requests and complete open requests are the same before and after a restart."""
    world = World()
    wallet = world.make_wallet()
    sign(world, wallet, "paid")
    for name in ("node1", "node2"):
        world.stop(name)
    view = world.request(wallet, payment(wallet, label="waits"))
    world.run(ms=3_000)
    for name in ("node0", "coord"):
        world.restart(name)
    assert set(world.node("node0").signing.tickets.whole) == {view.subject.request_id}
    assert set(world.coordinator.signing.jobs.whole) == {view.subject.request_id}
    for name in ("node1", "node2"):
        world.restart(name)
    assert world.run(lambda: view.final is not None)
    signed = [read(record) for record in world.seats["node1"].disk if record.kind == "signed"]
    assert all(isinstance(kept, SignedRecord) and kept.leaving_sats > 0 and kept.outpoints for kept in signed)


def test_only_a_rejection_that_can_be_taken_back_is_kept_whole() -> None:
    """The owner's rejection is kept until the request expires, across restarts. Requests that it refuses are
    kept for an hour.
    """
    world = World(judges=lambda name: ScriptedJudge(name, asks))
    wallet = world.make_wallet()
    psbt = payment(wallet, label="asked")
    view = world.request(wallet, psbt)
    world.run(lambda: bool(world.node("node0").questions(world.now)))
    world.answer("node0", Answer(view.subject.request_id, False))
    again = world.request(wallet, psbt, "again")
    world.run(ms=1_000)
    tickets = world.node("node0").signing.tickets
    assert tickets.whole[again.subject.request_id].state == "refused"
    world.advance(3_600_001)
    world.run(ms=10_000)
    for restarted in (False, True):
        if restarted:
            world.restart("node0")
        tickets = world.node("node0").signing.tickets
        assert set(tickets.whole) == {view.subject.request_id}
        assert tickets.ended[again.subject.request_id].state == "refused"
        with pytest.raises(NothingToAnswer, match="refused"):
            world.node("node0").answer(Answer(again.subject.request_id, True), world.now, bytes(32))
    world.answer("node0", Answer(view.subject.request_id, True))
    world.answer("node1", Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None)
