"""An SQLite file that several processes read and write."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import batched
from pathlib import Path
from typing import Any

from chain.sqlite_wal import LOCK_WAIT_S, use_write_ahead_log
from cluster.errors import StateError
from cluster.io.storage.files import create_private

_VALUES_AT_ONCE = 5_000
"""SQLite takes at most 32,766 values in one statement."""


class SqliteFile:
    """A connection to a private SQLite file, with durable transactions."""

    def __init__(self, file: Path) -> None:
        """Open or create the file. Raise sqlite3.Error on failure."""
        self.file, self._is_writing = file, False
        create_private(file)
        self._db = sqlite3.connect(file, timeout=LOCK_WAIT_S, isolation_level=None)
        try:
            self._db.execute("PRAGMA trusted_schema = OFF")
            use_write_ahead_log(self._db)
            self._db.execute("PRAGMA synchronous = FULL")
        except sqlite3.Error:
            self._db.close()
            raise

    def close(self) -> None:
        """Close the database. Closing twice is harmless."""
        self._db.close()

    def lay_out(self, tables: str) -> None:
        """Run an SQL script that creates any missing tables. Call this outside `reading` and `writing`."""
        self._db.executescript(tables)

    def rows(self, query: str, *values: object) -> list[tuple[Any, ...]]:
        """Run a query and return all its rows."""
        return self._db.execute(query, values).fetchall()

    def rows_among(self, query: str, values: Iterable[object], *first: object) -> Iterator[Any]:
        """Yield the rows of a query with `IN ({})` for any number of `values`. `first` fills the marks before it."""
        for part in batched(values, _VALUES_AT_ONCE, strict=False):
            yield from self.rows(query.format(", ".join("?" * len(part))), *first, *part)

    def scalar(self, query: str, *values: object) -> int:
        """Run a query that returns one integer."""
        return int(self.rows(query, *values)[0][0])

    def version(self) -> tuple[int, int] | None:
        """Return a value that changes whenever any process changes a row, or None inside a transaction."""
        if self._db.in_transaction:
            return None
        return self.scalar("PRAGMA data_version"), self._db.total_changes

    @contextmanager
    def reading(self) -> Iterator[None]:
        """Make all queries in a `with` block see the same state. It may be nested, also inside `writing`."""
        if self._db.in_transaction:
            yield
            return
        self._db.execute("BEGIN")
        try:
            yield
        finally:
            self._db.commit()

    @contextmanager
    def writing(self) -> Iterator[sqlite3.Connection]:
        """Run a `with` block as one atomic, durable transaction, or as part of an enclosing `writing`.

        It cannot start inside `reading`, whose view of the database may be outdated.
        """
        if self._is_writing:
            yield self._db
            return
        try:
            changes = self._db.total_changes
            self._db.execute("BEGIN IMMEDIATE")
            try:
                self._is_writing = True
                yield self._db
                self._db.execute("COMMIT")
            finally:
                self._is_writing = False
                self._db.rollback()
        except (sqlite3.Error, UnicodeEncodeError) as error:
            raise StateError(f"{self.file}: writing failed ({error})") from None
        if self._db.total_changes != changes:
            with suppress(OSError):  # this wakes the wallet service; SQLite's own writes precede the commit
                os.utime(self.file)
