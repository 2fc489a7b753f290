"""Spends archived by a snapshot still count after a clock correction and after a recovery."""

from __future__ import annotations

import pytest
from worlds.policed import FRIENDS, PolicedWorld
from worlds.twins import unlike
from worlds.wire import Envelope

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.signer.clocks import RecoveredRecord, SpendsMoved
from cluster.protocol.records.table import note
from cluster.signer.judge.books import Books

DAY_MS = 86_400_000
WALLET = b"w" * 32


def signed(label: bytes, at_ms: int) -> SignedRecord:
    spend, nothing = label * 32, (bytes(32), bytes(32), (), ())
    coin = ((spend, 0),)
    return SignedRecord(
        at_ms, spend, spend, *nothing, at_ms, bytes(32), 1, coin, 0, (), "", None, b"", b"", 0, 0
    )


def test_what_was_put_away_while_in_doubt_is_found_by_a_longer_window() -> None:
    """Signed with an untrusted clock on day 10 and archived on day 13 under a one-day window. Then the clock
    catches up ten days.
    """
    records: list[Record] = []
    books = Books(MemoryLog(records))
    for kept in (signed(b"a", 10 * DAY_MS), signed(b"b", 13 * DAY_MS)):
        records.append(note(kept, WALLET))
        books.add(kept, WALLET)
    since = books.choose(lambda _: 12 * DAY_MS, frozenset(), 13 * DAY_MS)
    books.put_away(since.items())
    books.move(SpendsMoved(0, 10 * DAY_MS, 13 * DAY_MS, 10 * DAY_MS))
    start_ms = (23 - 7) * DAY_MS
    assert books.of(WALLET, start_ms).usage(start_ms).count == 2, "both are of the last seven days"


def deaf(envelope: Envelope) -> list[Envelope]:
    return [] if envelope.kind in {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY} else [envelope]


@pytest.mark.parametrize("days_behind", [0, 400])
def test_a_recovered_node_keeps_its_budgets_closed_after_a_snapshot(days_behind: int) -> None:
    """`assent recover --from-store` runs on a machine whose clock is behind and not yet confirmed."""
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    world.advance(3 * DAY_MS)
    world.run(ms=10_000)
    world.hook = deaf
    world.stop("node0")
    recovered = RecoveredRecord(world.now.wall_ms - days_behind * DAY_MS, confirmed=False)
    world.seats["node0"].disk.append(note(recovered))
    world.restart("node0")
    assert not unlike(world)
    world.snapshot("node0")
    assert not unlike(world)


def test_a_recovery_ends_when_a_clock_that_jumped_is_set_right() -> None:
    """The owner ended a quarantine while the clock was a year ahead. Peers are not asked once the clock is trusted."""
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    world.run(ms=25_000)
    year_ms, now, node = 365 * DAY_MS, world.now, world.node("node0")
    world.now = Now(now.wall_ms + year_ms, now.monotonic_ms)
    node.tick(world.now, world.entropy())
    ended = RecoveredRecord(world.now.wall_ms, confirmed=False)
    node._apply(ended, NO_WALLET)
    world.write("node0", note(ended))
    world.now = now
    world.run(ms=25_000)
    assert not world.watch.judges["node0"].clock_in_doubt
    assert node.judge.inner._exhausted_ms <= world.now.wall_ms
