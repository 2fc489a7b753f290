"""Creation of snapshots: selects the records that start-up must still replay."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from cluster.protocol.records.journal import (
    AddressRecord,
    FinalRecord,
    RequestRecord,
    SignedRecord,
    UsedRecord,
)
from cluster.protocol.records.log import Body, Head, Record
from cluster.protocol.records.snapshots import DELETION, SnapshotRecord, digest_of, packed
from cluster.protocol.records.table import read

if TYPE_CHECKING:
    from cluster.protocol.records.past import Placed

NONE_ENDED: Mapping[str, int] = {}
"""The default `ended` argument of `snapshot_of`, for a machine that does not count ended requests."""

NOTHING_BOOKED: Mapping[bytes, int] = {}
"""The default `booked` argument of `snapshot_of`, for a machine without budgets."""

Needs = Callable[[Body, bytes], bool]
"""A predicate on a record's body and wallet id: True if start-up must replay it (address indexes aside)."""


def snapshot_of(
    placed: Iterable[Placed],
    head: Head,
    needs: Needs,
    *,
    at_ms: int,
    deeds: int = 0,
    ended: Mapping[str, int] = NONE_ENDED,
    booked: Mapping[bytes, int] = NOTHING_BOOKED,
) -> SnapshotRecord:
    """Build a snapshot, which lists the records to replay at start-up. `needs` selects them from `placed`.

    Raises ValueError unless `placed` runs to the end of the log (`head`), since later records would be lost.
    """
    hashes: dict[int, bytes] = {}
    last = Head()

    def passing() -> Iterator[tuple[int, Record]]:
        nonlocal last
        for record, last in placed:
            hashes[last.height - 1] = last.hash
            yield last.height - 1, record

    heights = retained_heights(passing(), needs)
    if not hashes or last != head:
        raise ValueError("a snapshot must follow the last record of the log")
    digest = digest_of(hashes[height] for height in heights)
    counts, since = tuple(sorted(ended.items())), tuple(sorted(booked.items()))
    return SnapshotRecord(at_ms, packed(heights), digest, deeds, counts, since)


def retained_heights(placed: Iterable[tuple[int, Record]], needs: Needs) -> list[int]:
    """Return the numbers of the records to replay at start-up, given all (number, record) pairs in order.

    Besides the records that `needs` selects, keep the latest that advanced a wallet's address indexes, overall
    and before each kept request. Replay needs those indexes to recognise the wallet's own outputs in the
    request.
    """
    retained: set[int] = set()
    used: dict[bytes, _Used] = {}
    for height, record in placed:
        entry = read(record)
        match entry:
            case SignedRecord() | FinalRecord() | UsedRecord():
                declared = entry.declared() if isinstance(entry, UsedRecord) else ()
                used.setdefault(record.wallet_id, _Used()).add(
                    height, entry.next_receive, entry.next_change, 0, *declared
                )
            case AddressRecord(index=index):
                used.setdefault(record.wallet_id, _Used()).add(height, 0, 0, index + 1)
            case _:
                pass
        if record.kind != DELETION and needs(entry, record.wallet_id):
            retained.add(height)
            if isinstance(entry, RequestRecord) and record.wallet_id in used:
                retained |= used[record.wallet_id].heights
    return sorted(retained.union(*(indexes.heights for indexes in used.values())))


class _Used:
    """Tracks which records last advanced a wallet's next receive, change and issued indexes, and the declared ones."""

    def __init__(self) -> None:
        self._next = [0] * 5
        self._at: list[int | None] = [None] * 5

    def add(self, height: int, *indexes: int) -> None:
        for i, index in enumerate(indexes):
            if index > self._next[i]:
                self._next[i], self._at[i] = index, height

    @property
    def heights(self) -> set[int]:
        return {height for height in self._at if height is not None}
