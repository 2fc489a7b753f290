"""An in-memory record log, for machines without storage and for tests."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.past import Placed, marks_of
from cluster.protocol.records.snapshots import SnapshotRecord, unpacked
from cluster.protocol.records.table import read


class MemoryLog:
    """A `cluster.protocol.records.past.RecordLog` backed by a list, to which the caller may append."""

    def __init__(self, records: Sequence[Record] = ()) -> None:
        self._records = records
        self._heads = [Head()]
        self._marked: defaultdict[bytes, list[int]] = defaultdict(list)
        self._snapshot = -1

    def standing(self) -> Iterator[Placed]:
        """Yield the records needed to rebuild state at start-up, each with the log's length and hash after it."""
        self._index_new_records()
        heights: list[int] = []
        if self._snapshot >= 0:
            newest = read(self._records[self._snapshot])
            assert isinstance(newest, SnapshotRecord)
            heights = list(unpacked(newest.standing))
        for height in (*heights, *range(max(0, self._snapshot), len(self._records))):
            yield self._records[height], self._heads[height + 1]

    def find(self, mark: bytes) -> Iterator[Record]:
        """Return the archived (pre-snapshot) records that are indexed under the key `mark`, newest first."""
        self._index_new_records()
        heights = (height for height in reversed(self._marked.get(mark, [])) if height < self._snapshot)
        return (self._records[height] for height in heights)

    def requests(self, start: bytes) -> Iterator[bytes]:
        """Search the archived (pre-snapshot) requests by the id prefix `start`, and return their keys for `find`."""
        self._index_new_records()
        marked = sorted((mark, heights[0]) for mark, heights in self._marked.items())
        return (mark for mark, first in marked if mark.startswith(b"r" + start) and first < self._snapshot)

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Return all `signed` records of a wallet, newest first."""
        return (
            record
            for record in reversed(self._records)
            if (record.kind, record.wallet_id) == ("signed", wallet_id)
        )

    @property
    def height(self) -> int:
        """The number of records."""
        return len(self._records)

    def between(
        self, first: int, end: int, kinds: Collection[str], wallet_id: bytes
    ) -> Iterator[tuple[int, Record]]:
        """Return a wallet's records of some kinds, from number `first` to `end - 1`, each after its number."""
        numbered = enumerate(self._records[first:end], first)
        return ((height, it) for height, it in numbered if it.kind in kinds and it.wallet_id == wallet_id)

    def hash_at(self, height: int) -> bytes:
        """Return the log's hash after `height` records, or empty bytes if it never had that many."""
        self._index_new_records()
        return self._heads[height].hash if 0 <= height < len(self._heads) else b""

    def _index_new_records(self) -> None:
        for height in range(len(self._heads) - 1, len(self._records)):
            record = self._records[height]
            self._heads.append(self._heads[-1].after([record]))
            if record.kind == "snapshot":
                self._snapshot = height
            for mark in marks_of(record):
                self._marked[mark].append(height)
