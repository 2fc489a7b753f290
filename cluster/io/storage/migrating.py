"""Brings a record log with an older schema to a newer one."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.copying import remove_with_logs
from cluster.io.storage.files import fsync_directory, move, sync


def migrate(
    path: Path,
    connection: sqlite3.Connection,
    from_version: int,
    to_version: int,
    migrations: Mapping[int, Callable[[sqlite3.Connection], None]],
) -> None:
    """Back up the database, then migrate it in one transaction."""
    _keep_copy(path, connection, from_version)
    connection.execute("BEGIN EXCLUSIVE")
    try:
        for version in range(from_version, to_version):
            migrations[version](connection)
        connection.execute(f"PRAGMA user_version = {to_version}")
        connection.execute("COMMIT")
    except BaseException:
        connection.rollback()
        raise


def _keep_copy(path: Path, connection: sqlite3.Connection, version: int) -> None:
    """Copy the database to `NAME.schema-VERSION` before migrating it. An existing copy is kept."""
    backup = path.with_name(f"{path.name}.schema-{version}")
    temporary = path.with_name(f".{backup.name}.{os.getpid()}.new")
    try:
        if exists(backup):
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
