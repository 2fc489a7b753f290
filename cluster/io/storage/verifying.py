"""Verifies the hashes of stored records. Records that start-up loads are checked at once, and the others later."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from cluster.errors import StateError
from cluster.protocol.records.log import GENESIS, Head, Record, record_hash
from cluster.protocol.records.snapshots import SnapshotRecord, digest_of, unpacked
from cluster.protocol.records.table import read

Row = tuple[int, bytes, str, bytes, bytes, bytes]
"""A database row: height, wallet id, kind, body, the previous record's hash, and this record's hash."""


class Snapshot(Struct, frozen=True):
    """A checkpoint at record number `height` (0 if none). Start-up skips earlier records not listed in `standing`."""

    height: int = 0
    standing: tuple[int, ...] = ()

    @classmethod
    def of(cls, height: int, record: Record) -> Snapshot:
        """Parse a snapshot record. Raise ValueError if it is malformed."""
        body = read(record)
        assert isinstance(body, SnapshotRecord)  # guaranteed by the record's kind
        return cls(height, tuple(unpacked(body.standing)))


class Verified(Struct, frozen=True):
    """A newly opened database's record count and hash, last snapshot, and postponed hash checks.

    `rest` will check the records before the snapshot. `known` will recheck the records that this process
    verified when it last had the database open.
    """

    head: Head
    snapshot: Snapshot
    rest: PendingVerification
    known: PendingVerification


def verified(path: Path, connection: sqlite3.Connection, seen: Head, known: Head) -> Verified:
    """Verify a database's recent records. Raise StateError if it is damaged, altered or rolled back.

    `seen` is the record count and hash saved outside the database at the last commit; a rolled-back copy lacks
    it. Checks are postponed for records before the last snapshot, and for those up to `known`, which were
    verified before.
    """
    newest, snapshot, before = _newest_snapshot(connection), Snapshot(), Head()
    if newest is None:
        report = connection.execute("PRAGMA quick_check(1)").fetchone()[0]
        if report != "ok":
            raise StateError(
                f"{path}: the database is damaged; restore a copy, or run `assent recover`",
                code="database-damaged",
            )
    else:
        before = Head(newest[0], newest[4])
        snapshot = _check_standing(path, connection, newest)
    if known.height <= before.height or hash_at(connection, known.height) != known.hash:
        known = before
    head = _walk(path, connection, known)
    if hash_at(connection, seen.height) != seen.hash:
        raise StateError(
            f"{path}: had {seen.height} records before, but is now a different or older copy with {head.height}; "
            "restore the newest copy with its -wal file, or run `assent recover`",
            code="database-rolled-back",
        )
    return Verified(
        head,
        snapshot,
        PendingVerification(path, connection, Head(), before),
        PendingVerification(path, connection, before, known),
    )


class PendingVerification:
    """Incrementally verifies a range of records that was skipped when the log was opened."""

    def __init__(self, path: Path, connection: sqlite3.Connection, head: Head, upto: Head) -> None:
        """Prepare to verify the records between `head` and `upto`, each given as a record count and hash."""
        self._path = path
        self._connection = connection
        self._upto = upto
        self._head = head
        self.has_failed = False

    @property
    def is_done(self) -> bool:
        """True if no records remain to be verified."""
        return self._head == self._upto

    def give_up(self) -> None:
        """Skip the remaining records, once a fault has been found and reported."""
        self._head, self.has_failed = self._upto, True

    def verify_next(self, count: int) -> None:
        """Verify up to `count` more records. Raise StateError if one is altered or damaged."""
        if self.is_done:
            return
        end = min(self._head.height + count, self._upto.height)
        try:
            self._head = _walk(self._path, self._connection, self._head, end)
        except (sqlite3.Error, UnicodeError) as error:
            raise StateError(
                f"{self._path}: the database is damaged ({error})", code="database-damaged"
            ) from None
        if self._head.height == self._upto.height and self._head != self._upto:
            raise _altered(self._path, self._head.height)


def _walk(path: Path, connection: sqlite3.Connection, head: Head, end: int | None = None) -> Head:
    """Verify the hash chain from `head` until record number `end` or the last. Return the count and hash reached."""
    for row in stream(connection, head.height, end):
        if (row[0], row[4]) != (head.height, head.hash) or not row_hash_matches(row):
            raise _altered(path, head.height)
        record_in(connection, row, is_needed=end is None)  # a start replays all that follows the snapshot
        head = Head(row[0] + 1, row[5])
    if end is not None and head.height != end:
        raise _altered(path, head.height)
    return head


def record_in(connection: sqlite3.Connection, row: Row, *, is_needed: bool = False) -> Record:
    """Return a row's record with its side data. Raise DatabaseError if that is lost, or deleted and `is_needed`."""
    record = Record(row[2], row[1], row[3])
    if type(record.body) is not bytes or not record.names_side:
        return record
    from cluster.io.storage.side_table import completed

    return completed(connection, row[0], record, is_needed)


def row_hash_matches(row: Row) -> bool:
    """Return True if a row's stored hash matches its contents."""
    height, wallet_id, kind, body, prev, stored_hash = row
    # A corrupt file may hold values of any type.
    well_typed = {type(wallet_id), type(body), type(prev)} == {bytes} and type(kind) is str
    return well_typed and record_hash(prev, height, Record(kind, wallet_id, body)) == stored_hash


def _newest_snapshot(connection: sqlite3.Connection) -> Row | None:
    query = "SELECT height FROM record WHERE kind = 'snapshot' ORDER BY height DESC LIMIT 1"
    row = connection.execute(query).fetchone()
    return None if row is None else row_at(connection, row[0])


def _check_standing(path: Path, connection: sqlite3.Connection, newest: Row) -> Snapshot:
    """Verify and parse the snapshot row `newest`. Also verify the older records that it lists for start-up."""
    if not row_hash_matches(newest):
        raise _altered(path, newest[0])
    try:
        record = Record(newest[2], newest[1], newest[3])
        snapshot = Snapshot.of(newest[0], record)
        rows = [row_at(connection, height) for height in snapshot.standing]
    except (ValueError, LookupError):
        raise _altered(path, newest[0]) from None
    for row in rows:
        if not row_hash_matches(row):
            raise _altered(path, row[0])
        record_in(connection, row, is_needed=True)
    body = read(record)
    assert isinstance(body, SnapshotRecord)  # guaranteed by the record's kind
    if digest_of(row[5] for row in rows) != body.digest:
        raise _altered(path, newest[0])
    return snapshot


def _altered(path: Path, height: int) -> StateError:
    return StateError(
        f"{path}: record {height} does not follow the one before it; the record log was altered",
        code="database-altered",
    )


def hash_at(connection: sqlite3.Connection, height: int) -> bytes:
    """Return the log's hash after `height` records, or b"" if the log is shorter."""
    if height == 0:
        return GENESIS
    row = connection.execute("SELECT hash FROM record WHERE height = ?", (height - 1,)).fetchone()
    # a corrupt file may hold any type
    return row[0] if row is not None and type(row[0]) is bytes else b""


def row_at(connection: sqlite3.Connection, height: int) -> Row:
    """Return the row at `height`. Raise LookupError if there is none."""
    query = "SELECT height, wallet_id, kind, body, prev, hash FROM record WHERE height = ?"
    row: Row | None = connection.execute(query, (height,)).fetchone()
    if row is None:
        raise LookupError(f"no record {height}")
    return row


def stream(connection: sqlite3.Connection, first: int = 0, end: int | None = None) -> Iterator[Row]:
    """Yield the rows from height `first` up to (excluding) `end`, fetching them in small batches."""
    cursor = connection.cursor()
    try:
        query = (
            "SELECT height, wallet_id, kind, body, prev, hash FROM record WHERE height >= ? AND height < ? "
            "ORDER BY height"
        )
        cursor.execute(query, (first, 2**62 if end is None else end))
        while rows := cursor.fetchmany(64):
            yield from rows
    finally:
        # After an error, this generator may be finalized when the connection is already closed.
        with suppress(sqlite3.ProgrammingError):
            cursor.close()
