"""Backs up a database before a migration, and removes the files that an interrupted attempt leaves behind."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from cluster.errors import StateError
from cluster.io.storage.files import fsync_directory, move, sync

__all__ = ["keep_copy", "remove_with_logs"]


def keep_copy(path: Path, connection: sqlite3.Connection, version: int) -> None:
    """Copy the database to `NAME.schema-VERSION` before migrating it. An existing copy is kept."""
    backup = path.with_name(f"{path.name}.schema-{version}")
    temporary = path.with_name(f".{backup.name}.{os.getpid()}.new")
    try:
        if backup.exists():
            return
        remove_with_logs(temporary)
        os.close(os.open(temporary, os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC, 0o600))
        with closing(sqlite3.connect(temporary)) as target:
            connection.backup(target)
        descriptor = os.open(temporary, os.O_RDONLY)
        sync(descriptor)
        os.close(descriptor)
        move(temporary, backup, replace=False)
        fsync_directory(path.parent)
    except OSError as error:
        raise StateError(
            f"{backup}: cannot back up the database before migrating ({error.strerror})",
            code="migration-backup-failed",
        ) from None
    finally:
        remove_with_logs(temporary)


def remove_with_logs(path: Path) -> None:
    """Delete a database file and its `-wal`, `-shm` and `-journal` files, if they exist."""
    for leftover in _with_logs(path):
        leftover.unlink(missing_ok=True)


def _with_logs(path: Path) -> Iterable[Path]:
    return (
        path,
        path.with_name(path.name + "-wal"),
        path.with_name(path.name + "-shm"),
        path.with_name(path.name + "-journal"),
    )
