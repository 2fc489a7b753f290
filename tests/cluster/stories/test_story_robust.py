"""Robust signing: whatever up to n-t nodes do, the others sign, within n-t+1 sessions.

Each bad node answers before the honest ones, so that every session which may hold one does.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import combinations, combinations_with_replacement, product

import pytest
from worlds.evil import signed_by
from worlds.misdeeds import (
    EVERY,
    LATE_LIES,
    OBSTRUCTIVE,
    PROVABLE,
    Bad,
    Misdeed,
    gone,
    held_back,
    lies,
    lies_too_late,
    silent,
    slow,
    volunteered,
)
from worlds.repeats import ALL, few
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import ScriptedJudge, World

from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.heads import PeerDoubted
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, QuarantineEnded


@dataclass
class Prepared:
    """A wallet of each size, with the disks after its key generation. Every scenario starts from these."""

    made: dict[tuple[int, int], tuple[Wallet, dict[str, list[Record]]]] = field(default_factory=dict)

    def world(self, t: int, n: int) -> tuple[World, Wallet]:
        if (t, n) not in self.made:
            first = World(t, n)
            wallet = first.make_wallet()
            first.run(ms=500)
            disks = {name: list(seat.disk) for name, seat in first.seats.items()}
            self.made[t, n] = wallet, disks
        wallet, disks = self.made[t, n]
        world = World(t, n)
        for name, disk in disks.items():
            world.stop(name)
            world.seats[name].disk = list(disk)
        for name in disks:
            world.restart(name)
        world.run(ms=1_000)
        return world, wallet


@pytest.fixture(scope="module")
def prepared(scheme: str) -> Prepared:
    del scheme  # the fixture sets the worlds' scheme
    return Prepared()


def complaints(world: World) -> list[ComplaintRecord]:
    entries = (read(record) for record in world.seats["coord"].disk)
    return [entry for entry in entries if isinstance(entry, ComplaintRecord)]


def play(prepared: Prepared, t: int, n: int, deeds: dict[str, Misdeed]) -> tuple[World, SigningView, Bad]:
    """Run one request with these bad nodes to its end, and a little longer for late messages."""
    world, wallet = prepared.world(t, n)
    bad = Bad(world, deeds)
    world.hook = bad
    view = world.request(wallet, payment(wallet))
    world.run(lambda: view.final is not None, ms=8_500 * (n - t + 2))
    return world, view, bad


def check(prepared: Prepared, t: int, n: int, deeds: dict[str, Misdeed]) -> None:
    told = {name: deed.__name__ for name, deed in deeds.items()}
    world, view, bad = play(prepared, t, n, deeds)
    assert view.final is not None, told
    assert len(bad.sessions) <= n - t + 1, (told, len(bad.sessions))
    allowed = {world.seats[name].identity.public: deed for name, deed in deeds.items()}
    for entry in complaints(world):
        deed = allowed[entry.about]  # an honest node is never accused
        if deed in PROVABLE or deed in LATE_LIES:
            assert entry.code == PROVABLE.get(deed, "psig-invalid"), told
        else:
            assert not entry.evidence, (told, entry.code)  # and no silence, however long, is proof
    for name in world.node_names:
        assert len(signed_by(world, name)) <= n - t + 1, told


def mixes(t: int, n: int) -> Iterator[dict[str, Misdeed]]:
    """Generate every set of at most n-t bad nodes with every combination of faults."""
    names = [f"node{i}" for i in range(n)]
    for size in range(1, n - t + 1):
        for bad in combinations(names, size):
            for deeds in product(EVERY, repeat=size):
                yield dict(zip(bad, deeds, strict=True))


def test_two_of_three_with_every_bad_node(prepared: Prepared) -> None:
    for deeds in mixes(2, 3):
        check(prepared, 2, 3, deeds)


@pytest.mark.one_scheme(
    "a tree meets every misdeed in two of three, and pairs of those that cost a session below"
)
def test_three_of_five_with_every_two_misdeeds(prepared: Prepared) -> None:
    """Every combination runs once, on a rotating pair of nodes."""
    pairs = list(combinations(range(5), 2))
    for turn, deeds in enumerate(combinations_with_replacement(EVERY, 2)):
        bad = pairs[turn % len(pairs)]
        check(prepared, 3, 5, {f"node{i}": deed for i, deed in zip(bad, deeds, strict=True)})


CORE: tuple[Misdeed, ...] = (lies, silent, slow, gone, lies_too_late)


@pytest.mark.one_scheme("a tree meets these misdeeds in pairs below")
def test_two_of_five_with_three_bad_nodes(prepared: Prepared) -> None:
    """Every combination of the five faults that cost a session runs, on rotating nodes."""
    triples = list(combinations(range(5), 3))
    for turn, deeds in enumerate(combinations_with_replacement(CORE, 3)):
        bad = triples[turn % len(triples)]
        check(prepared, 2, 5, {f"node{i}": deed for i, deed in zip(bad, deeds, strict=True)})


PAIRS = list(combinations(range(5), 2))


@pytest.mark.parametrize("bad", PAIRS, ids=lambda bad: "-".join(map(str, bad)))
def test_three_of_five_with_every_mix_at_every_two_nodes(prepared: Prepared, bad: tuple[int, ...]) -> None:
    """Unless `ASSENT_STORIES=all` is set, the combinations are divided among the pairs of nodes."""
    every = list(product(CORE, repeat=2))
    for deeds in every if ALL else every[PAIRS.index(bad) :: len(PAIRS)]:
        check(prepared, 3, 5, {f"node{i}": deed for i, deed in zip(bad, deeds, strict=True)})


def test_late_answers_of_some_do_not_let_a_liar_serve_in_two_sessions(prepared: Prepared) -> None:
    """If a bad signature were checked only after the accomplices reply, its sender could spoil a session with
    each.

    The accomplices reply just after they were skipped, send nonces unasked, and each spoil another session. The
    honest nodes reply late.
    """

    def late(world: World, envelope: Envelope, seen: dict[str, bytes]) -> list[Envelope]:
        first = seen.setdefault("first " + envelope.sender, seen.get(envelope.sender, b""))
        again = envelope.kind is Kind.PARTIAL_SIGNATURES and first not in {b"", seen.get(envelope.sender)}
        if again or envelope.kind is Kind.GONE:
            return []
        if envelope.kind is Kind.PARTIAL_SIGNATURES:
            seen["first " + envelope.sender] = seen[envelope.sender]
            more = volunteered(world, held_back(world, envelope, 10_510))
            return [held_back(world, envelope, 10_500), more]
        return [held_back(world, envelope, 10_500)]

    world, wallet = prepared.world(2, 5)
    bad = Bad(world, {"node0": lies, "node1": late, "node2": late})
    begins_at = world.now.monotonic_ms

    def hook(envelope: Envelope) -> list[Envelope]:
        kept = list(bad(envelope))
        if envelope.sender in {"node3", "node4"}:
            envelope.delay_ms = max(20, begins_at + 15_000 - world.now.monotonic_ms)
        return kept

    world.hook = hook
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None, ms=90_000)

    assert len(bad.sessions) <= 4, "one more than n-t+1: whoever doubts two may be the liar, and comes last"
    codes = {entry.about: entry.code for entry in complaints(world)}
    assert codes == {world.seats["node0"].identity.public: "psig-invalid"}


def test_a_slow_node_that_answers_at_last_ends_the_request(prepared: Prepared) -> None:
    """If the only t nodes are all slow, there is no other quorum, and the abandoned session still completes."""
    world, view, bad = play(prepared, 2, 2, {"node0": slow})
    assert view.final is not None
    assert len(bad.sessions) <= 2
    assert not complaints(world)


def test_a_timeout_is_shown_as_unreachable_and_the_human_yes_outlives_its_session(prepared: Prepared) -> None:
    """The owner approves once. That covers several sessions, each with its own nonces."""
    asked: list[str] = []

    def judges(name: str) -> ScriptedJudge:
        def decide(subject: object, said: bool | None) -> Decision:
            asked.append(name)
            return Decision.APPROVE if said or name != "node2" else Decision.ASK

        return ScriptedJudge(name, decide)

    world = World(2, 3, judges=judges)
    wallet = world.make_wallet()
    bad = Bad(world, {"node0": silent})
    world.hook = bad
    view = world.request(wallet, payment(wallet))
    world.run(ms=9_000)
    assert view.final is None
    world.answer("node2", Answer(view.subject.request_id, True))
    reached: set[str] = set()

    def over() -> bool:
        reached.update(seen.reach for seen in view.nodes.values())
        return view.final is not None

    assert world.run(over)
    assert "unreachable" in reached
    assert "misbehaved" not in reached
    assert sum(record.kind == "answer" for record in world.seats["node2"].disk) == 1
    used = [nonce for name in world.node_names for kept in signed_by(world, name) for nonce in kept.pubnonces]
    assert len(used) == len(set(used))


@pytest.mark.frost_only("two hours of counting sessions, which knows no scheme")
@pytest.mark.parametrize("deed", few([gone, silent]), ids=lambda deed: deed.__name__)
def test_a_bad_node_cannot_use_up_a_request_while_an_owner_thinks(prepared: Prepared, deed: Misdeed) -> None:
    """One node approves, one spoils sessions, and one waits two hours for its owner. The request stays open
    until then.
    """

    def judges(name: str) -> ScriptedJudge:
        return ScriptedJudge(
            name, lambda subject, said: Decision.APPROVE if said or name != "node2" else Decision.ASK
        )

    world = World(2, 3, judges=judges)
    wallet = world.make_wallet()
    world.hook = Bad(world, {"node0": deed})
    view = world.request(wallet, payment(wallet))
    world.run(ms=2 * 3_600_000)
    assert view.final is None
    world.answer("node2", Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None)


def test_every_misdeed_is_one_or_the_other() -> None:
    assert set(EVERY) == {*PROVABLE, *OBSTRUCTIVE, *LATE_LIES}


@pytest.mark.parametrize("doubted", list(combinations(range(5), 2)), ids=str)
def test_honest_nodes_that_each_doubt_two_others_are_found(
    prepared: Prepared, doubted: tuple[int, int]
) -> None:
    """Two nodes approve, and sign whatever they are ordered, but no other signs with them."""
    world, wallet = prepared.world(3, 5)
    message = SignedMessage(b"", bytes(64))
    for name, i in product(world.node_names, doubted):
        peer = world.seats[f"node{i}"].identity.public
        if name != f"node{i}":
            doubt = PeerDoubted(world.now.wall_ms, peer, "peer-two-lives", 0, message, message)
            world.node(name).beats.peers[peer].doubt = doubt
    bad = Bad(world, {})
    world.hook = bad
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None, ms=60_000)

    assert len(bad.sessions) <= 4, "one more than n-t+1: whoever doubts two may be the liar, and comes last"
    assert not complaints(world)


def stalled_by_a_doubt(prepared, ms):
    world, wallet = prepared.world(2, 3)
    world.stop("node2")
    key, message = world.seats["node1"].identity.public, SignedMessage(b"", bytes(64))
    doubt = PeerDoubted(world.now.wall_ms, key, "peer-two-lives", 0, message, message)
    world.node("node0").beats.peers[key].doubt = doubt
    view = world.request(wallet, payment(wallet), life_ms=86_400_000)
    assert not world.run(lambda: view.final is not None, ms=ms)
    return world, view, key


def test_a_doubt_that_ends_without_a_new_verdict_delays_a_request_only_briefly(prepared):
    world, view, key = stalled_by_a_doubt(prepared, 3_000)
    world.node("node0").beats.peers[key].doubt = None
    assert world.run(lambda: view.final is not None, ms=10_000)


@pytest.mark.parametrize("minutes", [5, 30])
def test_a_request_that_needs_a_doubted_node_is_signed_as_soon_as_the_owner_trusts_it(prepared, minutes):
    world, view, key = stalled_by_a_doubt(prepared, minutes * 60_000)
    world.answer("node0", QuarantineEnded(key))
    assert world.run(lambda: view.final is not None, ms=10_000)
