"""The record log: a member's append-only, hash-chained SQLite database. A record counts only once committed.

It uses a write-ahead log and full syncs. `DataDir.lock` and an exclusive database lock each keep other
processes out. A restored older copy has valid hashes, so it is detected by the count and hash of the newest
record instead. A local file (`cluster.io.storage.witness`) stores these to catch accidents, and peers store them
to catch attacks.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from weakref import WeakValueDictionary

from cluster.errors import StateError, StorageFault
from cluster.io.storage.database import create_database, open_database, unreadable
from cluster.io.storage.schema import (
    MAX_BODY_BYTES,
    MAX_KIND_BYTES,
    add_side_layout,
    mark_release,
    side_layout,
)
from cluster.io.storage.verifying import (
    PendingVerification,
    Row,
    Snapshot,
    Verified,
    hash_at,
    record_in,
    row_at,
    row_hash_matches,
    stream,
    verified,
)
from cluster.io.storage.witness import Witness
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.records.log import Head, Record, record_hash
from cluster.protocol.records.snapshots import DELETION

__all__ = ["COMMIT_LISTENERS", "HEAD_LISTENERS", "Store"]

COMMIT_LISTENERS = WeakValueDictionary[Path, Callable[[Head, Sequence[Record], Head], None]]()
"""By database, who gets the old head, the records and the new head of each durable commit. A node has none."""

HEAD_LISTENERS = WeakValueDictionary[Path, Callable[["Store"], None]]()
"""By database, who is shown the log when it is opened and after each commit. A node has none."""


class Store:
    """An open record log.

    Any read or write error makes this object unusable, because it is then unknown whether the last records were
    committed. Every later call raises StorageFault, and the process must exit and reload the log.
    """

    __slots__ = (
        "_connection",
        "_fault",
        "_head",
        "_known",
        "_release",
        "_witness",
        "path",
        "last_appended_kind",
        "rest",
        "snapshot",
    )

    def __init__(
        self, path: Path, connection: sqlite3.Connection, witness: Witness, found: Verified, release: int
    ) -> None:
        """Wrap an open, verified database. Do not call this directly; use `create` or `open`."""
        self.snapshot = found.snapshot
        self.last_appended_kind = ""
        self.rest = found.rest
        self._known = found.known
        self._release = release
        self._witness = witness
        self.path = path
        self._connection = connection
        self._head = found.head
        self._fault = ""
        self._show_head()

    @classmethod
    def create(cls, path: Path) -> Store:
        """Create an empty log, for `assent init` or `assent recover`. Raise StateError if the file exists."""
        create_database(path)
        return cls.open(path)

    @classmethod
    def open(cls, path: Path, *, known: Head | None = None) -> Store:
        """Open a database of records, and verify the hashes of the records that start-up will load.

        `known` is the record count and hash from when this process last closed the database. Those records are
        not verified again until the first read, so that reopening just to append stays fast.

        Raise StateError if the file is missing (never treated as empty), accessible to other users, in use,
        damaged, altered, or from a newer release.
        """
        connection, witness, release = open_database(path)
        try:
            witnessed = witness.read()
            verification = verified(path, connection, witnessed, known or Head())
            if verification.head != witnessed or not witnessed.height:  # a write wakes the wallet service
                witness.write(verification.head)
        except BaseException as error:
            witness.close()
            connection.close()
            if isinstance(error, (sqlite3.Error, UnicodeError, OSError)):
                raise unreadable(path, error) from None
            raise
        return cls(path, connection, witness, verification, release)

    @property
    def head(self) -> Head:
        """The log head: the number of records and the hash of the last one."""
        return self._head

    @property
    def height(self) -> int:
        """The number of records."""
        return self._head.height

    def append(self, records: Sequence[Record]) -> Head:
        """Append records atomically and durably, and return the new log head.

        Raises:
            ValueError: a record is malformed. Nothing was written.
            StorageFault: the outcome is unknown. The process must exit.
        """
        self._check_usable()
        if not records:
            return self._head
        head, rows = self._rows(records)
        if has_side := any(record.names_side or record.kind == DELETION for record in records):
            from cluster.io.storage import side_table

            side_table.check_new(records, self.height, self.snapshot.height, self.snapshot.standing)
        try:
            self._connection.execute("BEGIN IMMEDIATE")
            self._connection.executemany("INSERT INTO record VALUES (?, ?, ?, ?, ?, ?)", rows)
            if self._release != RELEASE:
                mark_release(self._connection)
                self._release = RELEASE
            if has_side:
                add_side_layout(self._connection)
                side_table.write(self._connection, records, self.height)
            self._connection.execute("COMMIT")
            if (listener := COMMIT_LISTENERS.get(self.path)) is not None:
                listener(self._head, records, head)
            self._witness.write(head)
        except BaseException as error:
            self._poison(error)
            if isinstance(error, Exception):
                raise StorageFault(
                    f"{self.path}: writing failed ({error}); check the disk and restart"
                ) from None
            raise
        first, self._head, self.last_appended_kind = self._head.height, head, records[-1].kind
        for height, record in enumerate(records, first):
            if record.kind == "snapshot":
                self.snapshot = Snapshot.of(height, record)
        self._show_head()
        return head

    def _show_head(self) -> None:
        if (listener := HEAD_LISTENERS.get(self.path)) is not None:
            listener(self)

    def read(self, first: int = 0) -> Iterator[Record]:
        """Return the records from number `first` onward. Raise StorageFault if the disk fails."""
        return (record for record, _ in self.placed(first))

    def placed(self, first: int = 0, end: int | None = None) -> Iterator[tuple[Record, Head]]:
        """Yield records number `first` to `end - 1`, each with the log's length and hash just after that record."""
        self._check_readable()
        with self._reading():
            for row in stream(self._connection, first, end):
                yield record_in(self._connection, row), Head(row[0] + 1, row[5])

    def at(self, height: int) -> tuple[Record, Head]:
        """Return record number `height`, with the log's length and hash after it. Raise LookupError if absent."""
        self._check_readable()
        with self._reading():
            row = row_at(self._connection, height)
            if not row_hash_matches(row):
                raise sqlite3.DatabaseError(f"record {height} was altered")
            return record_in(self._connection, row), Head(height + 1, row[5])

    def with_side(self, first: int, most: int) -> list[int]:
        """Return the heights of the next `most` records from `first` on that still have side data."""
        query, db = "SELECT height FROM side WHERE height >= ? ORDER BY height LIMIT ?", self._connection
        with self._reading():
            return [height for (height,) in db.execute(query, (first, most))] if side_layout(db) else []

    def kinds(self, first: int, end: int, wallet_id: bytes) -> list[tuple[int, str]]:
        """Return the height and the kind of a wallet's records from number `first` to `end - 1`."""
        query = "SELECT height, kind FROM record WHERE height >= ? AND height < ? AND wallet_id = ? ORDER BY height"
        with self._reading():
            return self._connection.execute(query, (first, end, wallet_id)).fetchall()

    def reusable_bytes(self) -> int:
        """Return the space that deletions have freed inside the file, which never shrinks."""
        query = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size"
        with self._reading():
            return int(self._connection.execute(query).fetchone()[0])

    def backwards(self, kind: str, wallet_id: bytes) -> Iterator[Record]:
        """Yield a wallet's records of one kind, newest first."""
        for height in self.heights_backwards(kind, wallet_id):
            yield self.at(height)[0]

    def heights_backwards(self, kind: str, wallet_id: bytes) -> Generator[int]:
        """Yield the heights of the records that `backwards` yields."""
        self._check_readable()
        query = "SELECT height FROM record WHERE kind = ? AND wallet_id = ? ORDER BY height DESC"
        with self._reading():
            for (height,) in self._connection.execute(query, (kind, wallet_id)):
                yield height

    def hash_at(self, height: int) -> bytes:
        """Return the log's hash after `height` records. Raise ValueError if the log is shorter."""
        self._check_usable()
        if not 0 <= height <= self.height:
            raise ValueError(f"the record log never had {height} records")
        with self._reading():
            return hash_at(self._connection, height)

    def verify(self, first: int, end: int) -> None:
        """Verify those of the records `first` to `end - 1` that `open` skipped. Raise StateError if one is altered."""
        # The snapshot's own record links the skipped records to the others.
        end = min(end, self.snapshot.height + 1)
        if first < min(end, self.snapshot.height):
            start, stop = Head(first, self.hash_at(first)), Head(end, self.hash_at(end))
            PendingVerification(self.path, self._connection, start, stop).verify_next(end - first)

    def standing(self) -> Iterator[tuple[Record, Head]]:
        """Yield the records that start-up loads: the older ones that the last snapshot lists, then it and the rest."""
        yield from (self.at(height) for height in self.snapshot.standing)
        yield from self.placed(self.snapshot.height)

    @contextmanager
    def _reading(self) -> Iterator[None]:
        """Mark the store as unusable and raise StorageFault if a read in the block fails."""
        try:
            yield
        except (sqlite3.Error, UnicodeError) as error:
            self._poison(error)
            raise StorageFault(f"{self.path}: reading failed ({error}); check the disk and restart") from None

    def close(self) -> None:
        """Close the database. Safe to call twice."""
        if not self._fault:
            self._fault = "it was closed"
        self._connection.close()
        self._witness.close()

    def __enter__(self) -> Store:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _check_usable(self) -> None:
        if self._fault:
            raise StorageFault(f"{self.path}: the database is no longer usable because {self._fault}")

    def _check_readable(self) -> None:
        self._check_usable()
        try:
            self._known.verify_next(self.height)
        except StateError as error:
            self._poison(error)
            raise

    def _poison(self, error: BaseException) -> None:
        self._fault = f"an earlier write or read failed ({error})"

    def _rows(self, records: Sequence[Record]) -> tuple[Head, list[Row]]:
        head = self._head
        rows: list[Row] = []
        for record in records:
            if len(record.wallet_id) != 32 or max(len(record.body), len(record.side)) > MAX_BODY_BYTES:
                raise ValueError("a record must have a wallet id of 32 bytes and a body of at most 4 MiB")
            if not (
                record.kind.isascii() and record.kind.isprintable() and 0 < len(record.kind) <= MAX_KIND_BYTES
            ):
                raise ValueError("the kind of a record must be 1 to 64 printable ASCII characters")
            prev = head.hash
            head = Head(head.height + 1, record_hash(prev, head.height, record))
            rows.append((head.height - 1, record.wallet_id, record.kind, record.body, prev, head.hash))
        return head, rows
