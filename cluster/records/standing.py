"""Makes a snapshot: it chooses the records that a start still has to read."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from cluster.records.journal import AddressRecord, FinalRecord, RequestRecord, SignedRecord, UsedRecord, read
from cluster.records.log import Body, Head, Record
from cluster.records.past import Placed
from cluster.records.snapshots import SnapshotRecord, digest_of, packed

NONE_ENDED: Mapping[str, int] = {}
"""For a machine that counts no requests."""

NOTHING_BOOKED: Mapping[bytes, int] = {}
"""For a machine that keeps no books."""

Needs = Callable[[Body, bytes], bool]
"""Whether a machine needs a record about a wallet, beyond the addresses that it says are used."""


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
    """The snapshot that follows a head, where `placed` is what a start reads now.

    ValueError where they do not end at that head: then records would be lost.
    """
    hashes: dict[int, bytes] = {}
    last = Head()

    def passing() -> Iterator[tuple[int, Record]]:
        nonlocal last
        for record, last in placed:
            hashes[last.height - 1] = last.hash
            yield last.height - 1, record

    heights = standing(passing(), needs)
    if not hashes or last != head:
        raise ValueError("a snapshot follows the last record of a chain")
    digest = digest_of(hashes[height] for height in heights)
    counts, since = tuple(sorted(ended.items())), tuple(sorted(booked.items()))
    return SnapshotRecord(at_ms, packed(heights), digest, deeds, counts, since)


def standing(placed: Iterable[tuple[int, Record]], needs: Needs) -> list[int]:
    """The heights of those that stand, out of records in order, each with its height.

    Which addresses were used when a request came decides what of it is the wallet's own. So of the records that say
    it, the newest before each request that stands does too, and the newest of all.
    """
    found: set[int] = set()
    used: dict[bytes, _Used] = {}
    for height, record in placed:
        entry = read(record)
        match entry:
            case SignedRecord() | FinalRecord() | UsedRecord():
                used.setdefault(record.wallet_id, _Used()).add(
                    height, entry.next_receive, entry.next_change, 0
                )
            case AddressRecord(index=index):
                used.setdefault(record.wallet_id, _Used()).add(height, 0, 0, index + 1)
            case _:
                pass
        if needs(entry, record.wallet_id):
            found.add(height)
            if isinstance(entry, RequestRecord) and record.wallet_id in used:
                found |= used[record.wallet_id].heights
    return sorted(found.union(*(one.heights for one in used.values())))


class _Used:
    """Which records raised the indexes of a wallet to where they are."""

    def __init__(self) -> None:
        self._next = [0, 0, 0]
        self._at: list[int | None] = [None, None, None]

    def add(self, height: int, *indexes: int) -> None:
        for i, index in enumerate(indexes):
            if index > self._next[i]:
                self._next[i], self._at[i] = index, height

    @property
    def heights(self) -> set[int]:
        return {height for height in self._at if height is not None}
