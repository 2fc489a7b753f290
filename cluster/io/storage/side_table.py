"""The tables beside a record log that hold what may be deleted. Only a log with records about channels has them.

`side` has the data by the height of the record with its hash. `deleted` points from such a height to the record
that deleted the data. Neither is trusted: each row is checked against the log.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence
from functools import lru_cache

from cluster.protocol.records.deletions import deleted_by, is_whole
from cluster.protocol.records.log import Record, record_hash
from cluster.protocol.records.snapshots import SnapshotRecord, unpacked
from cluster.protocol.records.table import read


def check_new(records: Sequence[Record], first: int, snapshot: int, listed: Sequence[int]) -> None:
    """Raise ValueError if one of the records from height `first` on deletes what a start would replay."""
    for height, record in enumerate(records, first):
        if record.kind == "snapshot" and isinstance(entry := read(record), SnapshotRecord):
            snapshot, listed = height, tuple(unpacked(entry.standing))
        if (heights := deleted_by(record)) and (heights[-1] >= snapshot or set(heights).intersection(listed)):
            raise ValueError("only archived records can be deleted")


def write(connection: sqlite3.Connection, records: Sequence[Record], first: int) -> None:
    """Store the side data of new records, and carry out their deletions, in the transaction that appends them."""
    for height, record in enumerate(records, first):
        if record.side:
            connection.execute("INSERT INTO side VALUES (?, ?)", (height, record.side))
        elif heights := deleted_by(record):
            connection.executemany("DELETE FROM side WHERE height = ?", zip(heights))
            connection.executemany("REPLACE INTO deleted VALUES (?, ?)", ((old, height) for old in heights))


def unchecked(connection: sqlite3.Connection, height: int, record: Record) -> Record:
    """Return a record with whatever side data is stored for it."""
    row = connection.execute("SELECT body FROM side WHERE height = ?", (height,)).fetchone()
    has_data = row is not None and type(row[0]) is bytes
    return Record(record.kind, record.wallet_id, record.body, row[0]) if has_data else record


def completed(connection: sqlite3.Connection, height: int, record: Record, is_needed: bool) -> Record:
    """Return a record with its side data. Raise DatabaseError unless that is intact, or deleted and not needed."""
    record = unchecked(connection, height, record)
    if is_whole(record) or not (record.side or is_needed or not _was_deleted(connection, height)):
        return record
    raise sqlite3.DatabaseError(f"the data of record {height} is lost or altered")


def _was_deleted(connection: sqlite3.Connection, height: int) -> bool:
    query = "SELECT r.* FROM deleted d JOIN record r ON r.height = d.deletion WHERE d.height = ?"
    row = connection.execute(query, (height,)).fetchone()
    return row is not None and height in _named_in(*row)


@lru_cache(8)
def _named_in(
    height: int, wallet_id: bytes, kind: str, body: bytes, prev: bytes, stored: bytes
) -> frozenset[int]:
    record = Record(kind, wallet_id, body)
    try:
        return frozenset(deleted_by(record) if record_hash(prev, height, record) == stored else ())
    except (ValueError, TypeError, AttributeError):  # a corrupt file may hold values of any type
        return frozenset()
