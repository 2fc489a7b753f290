"""A chain of records in memory: for a machine that keeps nothing, and for tests of those that do."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from cluster.records.journal import read
from cluster.records.log import Head, Record
from cluster.records.past import Placed, marks_of
from cluster.records.snapshots import SnapshotRecord, unpacked


class Listed:
    """Reads a list, which may grow at its end; see `cluster.records.past.Chain`."""

    def __init__(self, records: Sequence[Record] = ()) -> None:
        self._records = records
        self._heads = [Head()]
        self._marked: defaultdict[bytes, list[int]] = defaultdict(list)
        self._snapshot = -1

    def standing(self) -> Iterator[Placed]:
        """What a start reads."""
        self._follow()
        heights: list[int] = []
        if self._snapshot >= 0:
            newest = read(self._records[self._snapshot])
            assert isinstance(newest, SnapshotRecord)
            heights = list(unpacked(newest.standing))
        for height in (*heights, *range(max(0, self._snapshot), len(self._records))):
            yield self._records[height], self._heads[height + 1]

    def find(self, mark: bytes) -> Iterator[Record]:
        """What was marked so before the newest snapshot, the newest first."""
        self._follow()
        found = (height for height in reversed(self._marked.get(mark, [])) if height < self._snapshot)
        return (self._records[height] for height in found)

    def requests(self, start: bytes) -> Iterator[bytes]:
        """The marks of all requests before the newest snapshot whose ids begin with these bytes."""
        self._follow()
        marked = sorted((mark, heights[0]) for mark, heights in self._marked.items())
        return (mark for mark, first in marked if mark.startswith(b"r" + start) and first < self._snapshot)

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Everything that was signed away from a wallet, the newest first."""
        return (one for one in reversed(self._records) if (one.kind, one.wallet_id) == ("signed", wallet_id))

    def hash_at(self, height: int) -> bytes:
        """The hash that the chain had when it held so many records; empty when it never did."""
        self._follow()
        return self._heads[height].hash if 0 <= height < len(self._heads) else b""

    def _follow(self) -> None:
        for height in range(len(self._heads) - 1, len(self._records)):
            record = self._records[height]
            self._heads.append(self._heads[-1].after([record]))
            if record.kind == "snapshot":
                self._snapshot = height
            for mark in marks_of(record):
                self._marked[mark].append(height)
