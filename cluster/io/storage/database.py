"""Creates and opens the SQLite file of a record log, with a write-ahead log, full syncs and an exclusive lock."""

from __future__ import annotations

import os
import sqlite3
from contextlib import closing
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.files import check_private_file, move
from cluster.io.storage.schema import (
    MAX_BODY_BYTES,
    check_layout,
    checked_release,
    create_layout,
)
from cluster.io.storage.witness import Witness

LOG_PAGES = 64
"""The number of pages after which the write-ahead log is checkpointed and reused.

Syncing a growing file costs about 50% more, because the file system must also commit its length.
"""


def create_database(path: Path) -> None:
    """Create the file of an empty log atomically. Raise StateError if it exists."""
    temporary = path.with_name(f".{path.name}.{os.getpid()}.new")
    try:
        remove_with_logs(temporary)
        os.close(os.open(temporary, os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC, 0o600))
        with closing(connect(temporary)) as connection:
            connection.execute("BEGIN EXCLUSIVE")
            create_layout(connection)
            connection.execute("COMMIT")
        if not exists(path):
            Witness.beside(path).unlink(missing_ok=True)
        # Move by hard link, which fails rather than overwrite an existing log.
        move(temporary, path, replace=False)
    except FileExistsError:
        raise StateError(f"{path}: already exists; nothing was changed", code="file-exists") from None
    except (OSError, sqlite3.Error) as error:
        raise StateError(f"{path}: cannot create the database ({error})", code="not-writable") from None
    finally:
        remove_with_logs(temporary)


def open_database(path: Path) -> tuple[sqlite3.Connection, Witness, int]:
    """Lock and check a database. Return it with its witness and the release that last wrote to it."""
    if not exists(path):
        raise StateError(
            f"{path}: the database is missing; restore it, or run `assent recover`",
            code="database-missing",
        )
    check_private_file(path)
    connection = connect(path)
    try:
        prepare(connection)
        release = checked_release(path, connection)
        _claim(path, connection)
        check_layout(path, connection)
        witness = Witness(path)
    except (sqlite3.Error, UnicodeError) as error:
        # Corrupt bytes can end up in SQLite's error messages, which Python then fails to decode.
        connection.close()
        raise unreadable(path, error) from None
    except BaseException:
        connection.close()
        raise
    return connection, witness, release


def connect(path: Path) -> sqlite3.Connection:
    """Connect to an existing database with size limits set. The file is never created."""
    connection = sqlite3.connect(
        f"{path.absolute().as_uri()}?mode=rw", uri=True, isolation_level=None, timeout=0
    )
    connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_BODY_BYTES + 64 * 1024)
    connection.setlimit(sqlite3.SQLITE_LIMIT_ATTACHED, 0)
    return connection


def prepare(connection: sqlite3.Connection) -> None:
    """Set the pragmas needed before the first read: distrust the file's schema, lock exclusively, and sync fully."""
    for statement in (
        "PRAGMA trusted_schema = OFF",
        "PRAGMA cell_size_check = ON",
        "PRAGMA foreign_keys = ON",
        "PRAGMA recursive_triggers = ON",
        "PRAGMA locking_mode = EXCLUSIVE",
        "PRAGMA synchronous = FULL",
        "PRAGMA fullfsync = ON",
        "PRAGMA checkpoint_fullfsync = ON",
        "PRAGMA temp_store = MEMORY",
    ):
        connection.execute(statement)


def _claim(path: Path, connection: sqlite3.Connection) -> None:
    """Enable the write-ahead log and take the exclusive lock."""
    mode = connection.execute("PRAGMA journal_mode = WAL").fetchone()[0]
    if mode != "wal" or connection.execute("PRAGMA synchronous").fetchone()[0] != 2:
        raise StateError(
            f"{path}: this file system does not support a write-ahead log; keep the data directory on a local disk",
            code="unsupported-file-system",
        )
    connection.execute(f"PRAGMA wal_autocheckpoint = {LOG_PAGES}")
    # EXCLUSIVE locking starts with the first write transaction, so run an empty one now.
    connection.execute("BEGIN IMMEDIATE")
    connection.execute("COMMIT")


def unreadable(path: Path, error: Exception) -> StateError:
    """Return the error that tells the owner why the database did not open."""
    code = getattr(error, "sqlite_errorname", "") or ""
    if code.startswith(("SQLITE_BUSY", "SQLITE_LOCKED")):
        return StateError(f"{path}: another process has this database open", code="datadir-in-use")
    if code.startswith(("SQLITE_FULL", "SQLITE_IOERR", "SQLITE_READONLY", "SQLITE_CANTOPEN", "SQLITE_PERM")):
        return StateError(
            f"{path}: cannot access the database ({error}); check the disk and its permissions",
            code="disk-error",
        )
    reason = "it contains invalid text" if isinstance(error, UnicodeError) else error
    return StateError(
        f"{path}: the database is damaged ({reason}); restore a copy, or run `assent recover`",
        code="database-damaged",
    )


# Removes the files that an interrupted copy or creation of a database leaves behind.


def remove_with_logs(path: Path) -> None:
    """Delete a database file and its `-wal`, `-shm` and `-journal` files, if they exist."""
    for suffix in ("", "-wal", "-shm", "-journal"):
        path.with_name(path.name + suffix).unlink(missing_ok=True)
