"""An index of the record log by request, coin and payee. It is a separate SQLite file that is rebuilt if lost."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from pathlib import Path

from cluster.errors import StorageFault
from cluster.io.storage.database import remove_with_logs
from cluster.io.storage.files import create_private
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.records.log import Head

__all__ = ["Index"]

_TABLES = """
CREATE TABLE IF NOT EXISTS found (mark BLOB, height INTEGER, PRIMARY KEY (mark, height)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS upto (one INTEGER PRIMARY KEY CHECK (one = 1), height INTEGER, hash BLOB) WITHOUT ROWID;
"""


class Index:
    """An index that finds the numbers of the records that mention a given request, coin or payee.

    It is only a cache: if it is damaged or belongs to another database or release, it is discarded and rebuilt.
    """

    def __init__(self, database: Path) -> None:
        """Open or create the index next to `database`. Raise StateError if it cannot be created."""
        self.path = database.with_name(database.name + ".index")
        try:
            self._connection = self._open()
        # a corrupt file may hold any type in an integer column
        except (sqlite3.Error, TypeError, ValueError):
            self._connection = self._recreate()

    def _open(self) -> sqlite3.Connection:
        create_private(self.path)
        connection = sqlite3.connect(self.path, isolation_level=None)
        try:
            connection.execute("PRAGMA trusted_schema = OFF")
            connection.execute("PRAGMA journal_mode = WAL")
            connection.execute("PRAGMA synchronous = NORMAL")  # entries lost in a power failure are rebuilt
            connection.executescript(_TABLES)
            row = connection.execute("SELECT height, hash FROM upto").fetchone()
            if connection.execute("PRAGMA user_version").fetchone()[0] != RELEASE:
                if row is not None:
                    raise ValueError("each release has look-up keys of its own")
                connection.execute(f"PRAGMA user_version = {RELEASE}")
            self._upto = Head() if row is None else Head(int(row[0]), bytes(row[1]))
        except BaseException:
            connection.close()
            raise
        return connection

    def _recreate(self) -> sqlite3.Connection:
        remove_with_logs(self.path)
        try:
            return self._open()
        except sqlite3.Error as error:
            raise StorageFault(
                f"{self.path}: cannot create the index ({error})", code="index-unwritable"
            ) from None

    def clear(self) -> None:
        """Delete all entries."""
        self._connection.close()
        self._connection = self._recreate()

    @property
    def upto(self) -> Head:
        """The number of records indexed so far, and the hash of the last of them."""
        return self._upto

    def add(
        self, marked: Iterable[tuple[bytes, int]], upto: Head, gone: Iterable[tuple[bytes, int]] = ()
    ) -> None:
        """Add (look-up key, record number) pairs, and remove those that are `gone`. `upto` is the head now indexed.

        Raise StorageFault if the write fails. The process must then exit, and the next start rebuilds the
        index.
        """
        try:
            self._connection.execute("BEGIN IMMEDIATE")
            self._connection.executemany("INSERT OR IGNORE INTO found VALUES (?, ?)", marked)
            self._connection.executemany("DELETE FROM found WHERE mark = ? AND height = ?", gone)
            self._connection.execute("INSERT OR REPLACE INTO upto VALUES (1, ?, ?)", (upto.height, upto.hash))
            self._connection.execute("COMMIT")
        except sqlite3.Error as error:
            self.close()
            remove_with_logs(self.path)
            raise StorageFault(
                f"{self.path}: writing failed ({error}); restart to rebuild the index",
                code="index-unwritable",
            ) from None
        self._upto = upto

    def find(self, mark: bytes, below: int) -> Iterator[int]:
        """Return the numbers of the records listed under the key `mark`, newest first, among the first `below`."""
        query = "SELECT height FROM found WHERE mark = ? AND height < ? ORDER BY height DESC"
        return (int(height) for (height,) in self._connection.execute(query, (mark, below)))

    def starting(self, start: bytes, below: int) -> Iterator[bytes]:
        """Return the look-up keys with the prefix `start`, considering only the first `below` records."""
        query = "SELECT DISTINCT mark FROM found WHERE mark >= ? AND mark < ? AND height < ? ORDER BY mark"
        end = start + b"\xff" * 32
        return (bytes(mark) for (mark,) in self._connection.execute(query, (start, end, below)))

    def close(self) -> None:
        """Close the index. Safe to call twice."""
        self._connection.close()
