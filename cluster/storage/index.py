"""Where the records about a request, a coin or a payee stand: a table beside the database, made again when lost."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from pathlib import Path

from cluster.errors import StorageFault
from cluster.records.log import Head
from cluster.storage.copying import remove_with_logs
from cluster.storage.files import create_private

__all__ = ["Index"]

_TABLES = """
CREATE TABLE IF NOT EXISTS found (mark BLOB, height INTEGER, PRIMARY KEY (mark, height)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS upto (one INTEGER PRIMARY KEY CHECK (one = 1), height INTEGER, hash BLOB) WITHOUT ROWID;
"""


class Index:
    """Heights by mark (`cluster.records.past`), for all records up to some head of the chain.

    Nothing here is trusted beyond what the chain says of the same records: a table that is damaged or that another
    chain left behind is thrown away.
    """

    def __init__(self, database: Path) -> None:
        """The table beside a database; StateError where the disk lets none be made."""
        self.path = database.with_name(database.name + ".index")
        try:
            self._connection = self._open()
        except (sqlite3.Error, TypeError, ValueError):  # damage may stand where a number should
            self._connection = self._anew()

    def _open(self) -> sqlite3.Connection:
        create_private(self.path)
        connection = sqlite3.connect(self.path, isolation_level=None)
        try:
            connection.execute("PRAGMA trusted_schema = OFF")
            connection.execute("PRAGMA journal_mode = WAL")
            connection.execute("PRAGMA synchronous = NORMAL")  # what a loss of power takes is written again
            connection.executescript(_TABLES)
            found = connection.execute("SELECT height, hash FROM upto").fetchone()
            self._upto = Head() if found is None else Head(int(found[0]), bytes(found[1]))
        except BaseException:
            connection.close()
            raise
        return connection

    def _anew(self) -> sqlite3.Connection:
        remove_with_logs(self.path)
        try:
            return self._open()
        except sqlite3.Error as error:
            raise StorageFault(f"{self.path}: cannot be made ({error})") from None

    def clear(self) -> None:
        """Forget everything."""
        self._connection.close()
        self._connection = self._anew()

    @property
    def upto(self) -> Head:
        """How far it reaches."""
        return self._upto

    def add(self, marked: Iterable[tuple[bytes, int]], upto: Head) -> None:
        """Note where marks stand, and that all records up to this head were looked at.

        Raises:
            StorageFault: writing failed; the process must end, and the next start makes the table again.
        """
        try:
            self._connection.execute("BEGIN IMMEDIATE")
            self._connection.executemany("INSERT OR IGNORE INTO found VALUES (?, ?)", marked)
            self._connection.execute("INSERT OR REPLACE INTO upto VALUES (1, ?, ?)", (upto.height, upto.hash))
            self._connection.execute("COMMIT")
        except sqlite3.Error as error:
            self.close()
            remove_with_logs(self.path)
            raise StorageFault(
                f"{self.path}: writing failed ({error}); start again, it is made anew"
            ) from None
        self._upto = upto

    def find(self, mark: bytes, below: int) -> Iterator[int]:
        """The heights below this one that are marked so, the highest first."""
        query = "SELECT height FROM found WHERE mark = ? AND height < ? ORDER BY height DESC"
        return (int(height) for (height,) in self._connection.execute(query, (mark, below)))

    def starting(self, start: bytes, below: int) -> Iterator[bytes]:
        """The marks that begin with these bytes and stand below this height."""
        query = "SELECT DISTINCT mark FROM found WHERE mark >= ? AND mark < ? AND height < ? ORDER BY mark"
        end = start + b"\xff" * 32
        return (bytes(mark) for (mark,) in self._connection.execute(query, (start, end, below)))

    def close(self) -> None:
        """Let go of the file; harmless twice."""
        self._connection.close()
