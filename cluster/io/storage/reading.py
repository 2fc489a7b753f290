"""Reads a record log for an audit. It works on a copy, so that not even SQLite's auxiliary files change."""

from __future__ import annotations

import shutil
import sqlite3
import tempfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.database import connect, prepare
from cluster.io.storage.files import read_private
from cluster.io.storage.schema import (
    MAX_BODY_BYTES,
    checked_release,
    layout_is_ours,
    record_table_is_ours,
    side_layout,
)
from cluster.io.storage.side_table import unchecked
from cluster.io.storage.witness import WITNESS_BYTES, Witness
from cluster.protocol.records.log import Head, Record

__all__ = ["StoredChain", "StoredRow", "read_chain"]


@dataclass(frozen=True, slots=True)
class StoredRow:
    """One database row as read for an audit. Its hashes have not been verified yet."""

    height: int
    record: Record
    prev: bytes
    hash: bytes


@dataclass(frozen=True, slots=True)
class StoredChain:
    """The unverified contents of a database of records, as read for an audit.

    `noted` is the record count and hash saved in a separate file at the last commit. `layout_is_ours` is False
    if the SQL schema was altered. `rows` is empty if the record table's own definition was altered.
    """

    rows: tuple[StoredRow, ...]
    noted: Head
    layout_is_ours: bool


def read_chain(path: Path) -> StoredChain:
    """Read all rows of a database without verifying the hashes or modifying any file.

    The database must not be in use. A copy taken during a write may be inconsistent and is then rejected.

    Raises:
        StateError: the file is missing, damaged, not an Assent database, or from a newer release.
    """
    noted = _witnessed_head(path)
    with tempfile.TemporaryDirectory(prefix="assent-audit-") as name:
        copy = Path(name) / "records.sqlite3"
        try:
            shutil.copyfile(path, copy)
            log = path.with_name(path.name + "-wal")
            if exists(log):
                shutil.copyfile(log, copy.with_name(copy.name + "-wal"))
        except OSError as error:
            raise StateError(f"{path}: {(error.strerror or '').lower()}") from None
        copy.chmod(0o600)
        try:
            with closing(connect(copy)) as connection:
                return _read(path, connection, noted)
        except (sqlite3.Error, UnicodeError) as error:
            reason = "it contains invalid text" if isinstance(error, UnicodeError) else error
            raise StateError(
                f"{path}: the database is damaged ({reason}) or in use", code="database-damaged"
            ) from None


def _witnessed_head(path: Path) -> Head:
    witness_file = Witness.beside(path)
    return (
        Witness.head_in(read_private(witness_file, max_bytes=WITNESS_BYTES + 1))
        if exists(witness_file)
        else Head()
    )


def _read(path: Path, connection: sqlite3.Connection, noted: Head) -> StoredChain:
    prepare(connection)
    checked_release(path, connection)
    if not record_table_is_ours(connection):
        return StoredChain((), noted, layout_is_ours=False)
    if connection.execute("PRAGMA quick_check(1)").fetchone()[0] != "ok":
        raise StateError(f"{path}: the database is damaged or in use", code="database-damaged")
    return StoredChain(tuple(_rows(path, connection)), noted, layout_is_ours(connection))


def _rows(path: Path, connection: sqlite3.Connection) -> Iterator[StoredRow]:
    has_side = bool(side_layout(connection))
    query = "SELECT height, wallet_id, kind, body, prev, hash FROM record ORDER BY height"
    for height, wallet_id, kind, body, prev, stored_hash in connection.execute(query):
        if not (
            isinstance(height, int)
            and isinstance(kind, str)
            and all(isinstance(column, bytes) for column in (wallet_id, body, prev, stored_hash))
            and len(body) <= MAX_BODY_BYTES
        ):
            raise StateError(
                f"{path}: record {height} is malformed; the database was altered", code="database-altered"
            )
        record = Record(kind, wallet_id, body)
        if has_side and record.names_side:
            record = unchecked(connection, height, record)
        yield StoredRow(height, record, prev, stored_hash)
