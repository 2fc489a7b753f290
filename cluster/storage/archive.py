"""The chain on the disk as a machine reads it: what a start needs of it, and the way to everything else."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator

from cluster.records.log import Record
from cluster.records.past import Placed, marks_of
from cluster.records.snapshots import EVERY
from cluster.storage.index import Index
from cluster.storage.store import Store

__all__ = ["Archive"]

AT_ONCE = 256
"""How many records are looked at between two looks at the connections: about two milliseconds' work."""


class Archive:
    """See `cluster.records.past.Chain`."""

    def __init__(self, store: Store) -> None:
        """Over a store that stays open longer than this. What was lost of the index is made again first."""
        self._store = store
        self._index = Index(store.path)
        upto = self._index.upto
        fits = 0 <= upto.height <= store.height and store.hash_at(upto.height) == upto.hash
        self._catch_up(anew=not fits)

    def _catch_up(self, *, anew: bool) -> None:
        if anew:
            self._index.clear()
        while self._index.upto.height < self._store.snapshot.height:
            self._mark(AT_ONCE * 16)

    # Chain.

    def standing(self) -> Iterator[Placed]:
        """What a start reads."""
        return self._store.standing()

    def find(self, mark: bytes) -> Iterator[Record]:
        """What was marked so before the newest snapshot, the newest first."""
        below, again = self._store.snapshot.height, True
        while again and below:
            again = False
            try:
                for height in self._index.find(mark, below):
                    yield self._store.at(height)[0]
                    below = height
            except sqlite3.DatabaseError:  # a damaged page: what was found so far stands
                self._catch_up(anew=True)
                again = True

    def requests(self, start: bytes) -> Iterator[bytes]:
        """The marks of all requests before the newest snapshot whose ids begin with these bytes."""
        below = self._store.snapshot.height
        try:
            return iter(list(self._index.starting(b"r" + start, below)))
        except sqlite3.DatabaseError:
            self._catch_up(anew=True)
            return self._index.starting(b"r" + start, below)

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Everything that was signed away from a wallet, the newest first; a long walk where there is much."""
        return self._store.backwards("signed", wallet_id)

    def hash_at(self, height: int) -> bytes:
        """The hash that the chain had when it held so many records; empty when it never did."""
        return self._store.hash_at(height) if 0 <= height <= self._store.height else b""

    # What is done in idle time.

    def mark_more(self) -> bool:
        """Note where some more records stand; whether there were any."""
        if self._index.upto.height >= self._store.height:
            return False
        self._mark(AT_ONCE)
        return True

    @property
    def is_due(self) -> bool:
        """Whether the next snapshot is: so much has followed the last one that a start would take twice as long."""
        snapshot, height = self._store.snapshot, self._store.height
        return (
            height - snapshot.height >= max(EVERY, len(snapshot.standing))
            and self._index.upto == self._store.head
        )

    def close(self) -> None:
        """Let go of the index; the store is its opener's."""
        self._index.close()

    def _mark(self, count: int) -> None:
        marked, head = [], self._index.upto
        for record, after in self._store.placed(head.height, head.height + count):
            marked += [(mark, head.height) for mark in marks_of(record)]
            head = after
        self._index.add(marked, head)
