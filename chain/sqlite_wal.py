"""Turns on the write-ahead log of an SQLite file that others may be opening at the same time."""

from __future__ import annotations

import sqlite3
import time

__all__ = ["LOCK_WAIT_S", "use_write_ahead_log"]

LOCK_WAIT_S = 60


def use_write_ahead_log(database: sqlite3.Connection) -> None:
    """Switch the journal mode. SQLite does not wait by itself for another process that does the same."""
    end = time.monotonic() + LOCK_WAIT_S
    while True:
        try:
            database.execute("PRAGMA journal_mode = WAL")
            return
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or time.monotonic() > end:
                raise
            time.sleep(0.01)
