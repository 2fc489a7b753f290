"""Whether the chain on the disk is whole: what a start reads of it at once, the rest in idle time."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from cluster.errors import StateError
from cluster.records.journal import read
from cluster.records.log import GENESIS, Head, Record, record_hash
from cluster.records.snapshots import SnapshotRecord, digest_of, unpacked

Row = tuple[int, bytes, str, bytes, bytes, bytes]
"""Height, wallet id, kind, body, and the hashes before and with it."""


class Snapshot(Struct, frozen=True):
    """Where the newest snapshot is, and the records before it that a start reads; 0 and none where there is none."""

    height: int = 0
    standing: tuple[int, ...] = ()

    @classmethod
    def of(cls, height: int, record: Record) -> Snapshot:
        """What a record of this kind says; ValueError where it makes no sense."""
        kept = read(record)
        assert isinstance(kept, SnapshotRecord)  # its kind says so
        return cls(height, tuple(unpacked(kept.standing)))


class Verified(Struct, frozen=True):
    """How an opened chain stands, and which of its records have not been followed yet.

    `rest` are those before the snapshot, `known` those after it that this process had followed before.
    """

    head: Head
    snapshot: Snapshot
    rest: Rest
    known: Rest


def verified(path: Path, connection: sqlite3.Connection, seen: Head, known: Head) -> Verified:
    """A chain that passes through the head `seen` before; followed from the head `known`, where that lies on it.

    StateError where it is damaged or altered, or does not pass.
    """
    newest, snapshot, before = _newest_snapshot(connection), Snapshot(), Head()
    if newest is None:
        report = connection.execute("PRAGMA quick_check(1)").fetchone()[0]
        if report != "ok":
            raise StateError(
                f"{path}: the database is damaged; restore a copy or start anew with `assent recover`"
            )
    else:
        before = Head(newest[0], newest[4])
        snapshot = _check_standing(path, connection, newest)
    if known.height <= before.height or hash_at(connection, known.height) != known.hash:
        known = before
    head = _walk(path, connection, known)
    if hash_at(connection, seen.height) != seen.hash:
        raise StateError(
            f"{path}: {seen.height} records were here before, and this is another or older copy with {head.height}; "
            "bring the newest back with its -wal file, or start anew with `assent recover`"
        )
    return Verified(
        head, snapshot, Rest(path, connection, Head(), before), Rest(path, connection, before, known)
    )


class Rest:
    """Verifies records that the opening passed over, some at a time."""

    def __init__(self, path: Path, connection: sqlite3.Connection, head: Head, upto: Head) -> None:
        """They must lead from `head` to `upto`."""
        self._path = path
        self._connection = connection
        self._upto = upto
        self._head = head

    @property
    def is_done(self) -> bool:
        """Whether nothing is left."""
        return self._head == self._upto

    def give_up(self) -> None:
        """A fault was found, and is dealt with."""
        self._head = self._upto

    def go_on(self, count: int) -> None:
        """Verify so many more; StateError where one was altered or is damaged."""
        if self.is_done:
            return
        end = min(self._head.height + count, self._upto.height)
        try:
            self._head = _walk(self._path, self._connection, self._head, end)
        except (sqlite3.Error, UnicodeError) as error:
            raise StateError(f"{self._path}: the database is damaged ({error})") from None
        if self._head.height == self._upto.height and self._head != self._upto:
            raise _altered(self._path, self._head.height)


def _walk(path: Path, connection: sqlite3.Connection, head: Head, end: int | None = None) -> Head:
    """Follow the chain from a head on, to its own end or to a height."""
    for row in stream(connection, head.height, end):
        if (row[0], row[4]) != (head.height, head.hash) or not is_itself(row):
            raise _altered(path, head.height)
        head = Head(row[0] + 1, row[5])
    if end is not None and head.height != end:
        raise _altered(path, head.height)
    return head


def is_itself(row: Row) -> bool:
    """Whether a row has the hash of what stands in it."""
    height, wallet_id, kind, body, prev, stated = row
    # A damaged file may hold anything.
    made = {type(wallet_id), type(body), type(prev)} == {bytes} and type(kind) is str
    return made and record_hash(prev, height, Record(kind, wallet_id, body)) == stated


def _newest_snapshot(connection: sqlite3.Connection) -> Row | None:
    query = "SELECT height FROM record WHERE kind = 'snapshot' ORDER BY height DESC LIMIT 1"
    found = connection.execute(query).fetchone()
    return None if found is None else row_at(connection, found[0])


def _check_standing(path: Path, connection: sqlite3.Connection, newest: Row) -> Snapshot:
    """The snapshot, and every record that it says stands, must be what was written."""
    if not is_itself(newest):
        raise _altered(path, newest[0])
    try:
        record = Record(newest[2], newest[1], newest[3])
        snapshot = Snapshot.of(newest[0], record)
        rows = [row_at(connection, height) for height in snapshot.standing]
    except (ValueError, LookupError):
        raise _altered(path, newest[0]) from None
    for row in rows:
        if not is_itself(row):
            raise _altered(path, row[0])
    kept = read(record)
    assert isinstance(kept, SnapshotRecord)  # its kind says so
    if digest_of(row[5] for row in rows) != kept.digest:
        raise _altered(path, newest[0])
    return snapshot


def _altered(path: Path, height: int) -> StateError:
    return StateError(f"{path}: record {height} does not follow the one before it; the chain was altered")


def hash_at(connection: sqlite3.Connection, height: int) -> bytes:
    """The hash that the chain had when it held so many records; empty when it holds fewer."""
    if height == 0:
        return GENESIS
    found = connection.execute("SELECT hash FROM record WHERE height = ?", (height - 1,)).fetchone()
    return found[0] if found is not None and type(found[0]) is bytes else b""  # damage may put anything there


def row_at(connection: sqlite3.Connection, height: int) -> Row:
    """One row; LookupError when there is none."""
    query = "SELECT height, wallet_id, kind, body, prev, hash FROM record WHERE height = ?"
    found: Row | None = connection.execute(query, (height,)).fetchone()
    if found is None:
        raise LookupError(f"no record {height}")
    return found


def stream(connection: sqlite3.Connection, first: int = 0, end: int | None = None) -> Iterator[Row]:
    """The rows in order from a height on, to the last or up to another height; in bounded pieces."""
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
        # A reading that an error cut short may be cleared away after the connection, and must not complain then.
        with suppress(sqlite3.ProgrammingError):
            cursor.close()
