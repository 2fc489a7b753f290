"""Temporary tables for whatever grows with the log, so that a listing needs constant memory.

SQLite keeps them in a file that it has already unlinked, so nothing is left even if the command is killed.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from typing import Any

from msgspec import msgpack

from assent._device.node_log.entries import Entry

__all__ = ["Scratch", "Table"]


_TABLES = """
PRAGMA temp_store = FILE;
PRAGMA temp.journal_mode = OFF;
PRAGMA temp.cache_size = -2000;
CREATE TEMP TABLE item (key BLOB PRIMARY KEY, body BLOB);
CREATE TEMP TABLE entry (number INTEGER PRIMARY KEY, at_ms INTEGER, body BLOB, UNIQUE (at_ms, number));
BEGIN;
"""


class Table[T]:
    """Values of one type, by key. The tables share one of SQLite's, in which their keys start with `tag`."""

    def __init__(self, connection: sqlite3.Connection, tag: bytes, kind: type[T]) -> None:
        self._execute = connection.execute
        self._tag = tag
        self._decode = msgpack.Decoder(kind).decode

    def get(self, key: bytes) -> T | None:
        """Return the value under `key`, or None."""
        row = self._execute("SELECT body FROM item WHERE key = ?", (self._tag + key,)).fetchone()
        return None if row is None else self._decode(row[0])

    def under(self, prefix: bytes) -> list[T]:
        """Return the values whose keys are `prefix` and 32 more bytes, in the order of their first `put`."""
        query = "SELECT body FROM item WHERE key BETWEEN ? AND ? ORDER BY +rowid"
        return [self._decode(body) for (body,) in self._execute(query, self._range(prefix))]

    def has_under(self, prefix: bytes) -> bool:
        """Return True if `under` would return a value."""
        query = "SELECT 1 FROM item WHERE key BETWEEN ? AND ? LIMIT 1"
        return self._execute(query, self._range(prefix)).fetchone() is not None

    def put(self, key: bytes, value: T) -> None:
        """Store or replace the value under `key`."""
        query = "INSERT INTO item VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET body = excluded.body"
        self._execute(query, (self._tag + key, msgpack.encode(value)))

    def remove(self, key: bytes) -> None:
        """Remove the value under `key`, if there is one."""
        self._execute("DELETE FROM item WHERE key = ?", (self._tag + key,))

    def _range(self, prefix: bytes) -> tuple[bytes, bytes]:
        return self._tag + prefix, self._tag + prefix + b"\xff" * 32


class Scratch:
    """The temporary database of one listing, with its entries. Each is numbered after its first record."""

    def __init__(self) -> None:
        self._connection = sqlite3.connect(":memory:", isolation_level=None)
        self._connection.executescript(_TABLES)
        self._decoder: msgpack.Decoder[Any] = msgpack.Decoder(Entry)

    def table[T](self, name: str, kind: type[T]) -> Table[T]:
        """Create a table."""
        return Table(self._connection, f"{name}/".encode(), kind)

    def list(self, entry: Entry, at_ms: int) -> None:
        """Add an entry to the listing, in place of any with its number."""
        row = entry.record, at_ms, msgpack.encode(entry)
        self._connection.execute("REPLACE INTO entry VALUES (?, ?, ?)", row)

    def unlist(self, number: int) -> None:
        """Remove an entry from the listing, if it is there."""
        self._connection.execute("DELETE FROM entry WHERE number = ?", (number,))

    def listed(self, number: int) -> Entry | None:
        """Return the entry with this number, or None."""
        row = self._connection.execute("SELECT body FROM entry WHERE number = ?", (number,)).fetchone()
        return None if row is None else self._decoder.decode(row[0])

    def entries(self) -> Iterator[Entry]:
        """Yield the entries by date."""
        for (body,) in self._connection.execute("SELECT body FROM entry ORDER BY at_ms, number"):
            yield self._decoder.decode(body)

    def close(self) -> None:
        """Discard everything."""
        self._connection.close()
