"""Gives a node or coordinator access to its stored records. Start-up loads some; the rest are found by an index."""

from __future__ import annotations

import sqlite3
from collections.abc import Collection, Iterator

from cluster.io.storage.index import Index
from cluster.io.storage.store import Store
from cluster.protocol.records.log import Record
from cluster.protocol.records.past import Placed, marks_of
from cluster.protocol.records.snapshots import EVERY

__all__ = ["Archive"]

AT_ONCE = 256
"""The number of records indexed between two polls of the connections, about two milliseconds of work."""


class Archive:
    """Reads the record log on disk, using an index to find old records. Implements
    `cluster.protocol.records.past.RecordLog`.
    """

    def __init__(self, store: Store) -> None:
        """Open the index of `store` and rebuild any missing part. The store must outlive this object."""
        self._store = store
        self._index = Index(store.path)
        self._last: tuple[int, Record] | None = None
        upto = self._index.upto
        fits = 0 <= upto.height <= store.height and store.hash_at(upto.height) == upto.hash
        self._catch_up(anew=not fits)

    def _catch_up(self, *, anew: bool) -> None:
        if anew:
            self._index.clear()
        while self._index.upto.height < self._store.snapshot.height:
            self._index_records(AT_ONCE * 16)

    # The RecordLog interface.

    def standing(self) -> Iterator[Placed]:
        """Return the stored records from which a node or coordinator rebuilds its state at start-up."""
        return self._store.standing()

    def find(self, mark: bytes) -> Iterator[Record]:
        """Yield old (pre-snapshot) records about the request, coin or payee with index key `mark`, newest first."""
        below, retry = self._store.snapshot.height, True
        while retry and below:
            retry = False
            try:
                for height in self._index.find(mark, below):
                    yield self._record_at(height)
                    below = height
            except sqlite3.DatabaseError:  # the index is corrupt: rebuild it and resume after the last result
                self._catch_up(anew=True)
                retry = True

    def _record_at(self, height: int) -> Record:
        """Remember the last record, since a payee and its name lead to the same one. Side data can be deleted."""
        if self._last is None or self._last[0] != height or self._last[1].names_side:
            self._last = height, self._store.at(height)[0]
        return self._last[1]

    def requests(self, start: bytes) -> Iterator[bytes]:
        """Return the index keys of old (pre-snapshot) signing requests whose id begins with the bytes `start`."""
        below = self._store.snapshot.height
        try:
            return iter(list(self._index.starting(b"r" + start, below)))
        except sqlite3.DatabaseError:
            self._catch_up(anew=True)
            return self._index.starting(b"r" + start, below)

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Return a wallet's `signed` records, newest first. This scans the log, so it is slow for a long history."""
        return self._store.backwards("signed", wallet_id)

    @property
    def height(self) -> int:
        """The number of records."""
        return self._store.height

    def between(
        self, first: int, end: int, kinds: Collection[str], wallet_id: bytes
    ) -> Iterator[tuple[int, Record]]:
        """Return a wallet's records of some kinds, from number `first` to `end - 1`, each after its number."""
        heights = (height for height, kind in self._store.kinds(first, end, wallet_id) if kind in kinds)
        return ((height, self._store.at(height)[0]) for height in heights)

    def hash_at(self, height: int) -> bytes:
        """Return the log's hash after `height` records, or b"" if the log is shorter."""
        return self._store.hash_at(height) if 0 <= height <= self._store.height else b""

    # Idle-time work.

    def mark_more(self) -> bool:
        """Index the next batch of records. Return False if the index was already complete."""
        if self._index.upto.height >= self._store.height:
            return False
        self._index_records(AT_ONCE)
        return True

    @property
    def is_due(self) -> bool:
        """True if all records are indexed and a snapshot, which lets start-up skip old records, is due."""
        return self._has_grown and self._index.upto == self._store.head

    @property
    def is_worth_marking(self) -> bool:
        """True if a whole batch waits for the index, or a snapshot does. Nothing looks up newer records."""
        return self._store.height - self._index.upto.height >= AT_ONCE or self._has_grown

    @property
    def _has_grown(self) -> bool:
        snapshot = self._store.snapshot
        return self._store.height - snapshot.height >= max(EVERY, len(snapshot.standing))

    def unmark(self, deleted: dict[int, Record]) -> None:
        """Remove from the index the records at these heights, given as they were before their deletion."""
        gone = [(mark, height) for height, record in deleted.items() for mark in marks_of(record)]
        self._index.add((), self._index.upto, gone)

    def close(self) -> None:
        """Close the index. The store stays open."""
        self._index.close()

    def _index_records(self, count: int) -> None:
        marked, head = [], self._index.upto
        for record, after in self._store.placed(head.height, head.height + count):
            marked += [(mark, head.height) for mark in marks_of(record)]
            head = after
        self._index.add(marked, head)
