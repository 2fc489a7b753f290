"""The tables of a record log, the release that wrote it, and the checks that a database has exactly these tables."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from cluster.errors import StateError
from cluster.protocol.messages.release import RELEASE, newer_data_text

APPLICATION_ID = 0x41535354
"""The SQLite application id of a record log (`ASST`)."""

MAX_BODY_BYTES = 4 * 1024 * 1024
"""The maximum size of a record's body."""

MAX_KIND_BYTES = 64
"""The maximum length of a record's kind."""

_LAYOUT = (
    f"""CREATE TABLE record (
    height INTEGER PRIMARY KEY CHECK (height >= 0),
    wallet_id BLOB NOT NULL CHECK (typeof(wallet_id) = 'blob' AND length(wallet_id) = 32),
    kind TEXT NOT NULL CHECK (typeof(kind) = 'text' AND length(kind) BETWEEN 1 AND {MAX_KIND_BYTES}),
    body BLOB NOT NULL CHECK (typeof(body) = 'blob' AND length(body) <= {MAX_BODY_BYTES}),
    prev BLOB NOT NULL CHECK (typeof(prev) = 'blob' AND length(prev) = 32),
    hash BLOB NOT NULL CHECK (typeof(hash) = 'blob' AND length(hash) = 32)
)""",
    """CREATE TRIGGER record_is_never_changed BEFORE UPDATE ON record
BEGIN SELECT RAISE(ABORT, 'records are never changed'); END""",
    """CREATE TRIGGER record_is_never_removed BEFORE DELETE ON record
BEGIN SELECT RAISE(ABORT, 'records are never removed'); END""",
    """CREATE TRIGGER record_follows_the_last BEFORE INSERT ON record
WHEN NEW.height IS NOT (SELECT coalesce(max(height) + 1, 0) FROM record)
BEGIN SELECT RAISE(ABORT, 'records are only added at the end'); END""",
)
_SIDE_LAYOUT = (
    "CREATE TABLE side (height INTEGER PRIMARY KEY, body BLOB NOT NULL)",
    "CREATE TABLE deleted (height INTEGER PRIMARY KEY, deletion INTEGER NOT NULL)",
)


def create_layout(connection: sqlite3.Connection) -> None:
    """Make an empty database a record log, inside an open transaction."""
    for statement in _LAYOUT:
        connection.execute(statement)
    connection.execute(f"PRAGMA application_id = {APPLICATION_ID}")
    mark_release(connection)


def mark_release(connection: sqlite3.Connection) -> None:
    """Note that this release has written to the log, inside an open transaction."""
    connection.execute(f"PRAGMA user_version = {RELEASE}")


def add_side_layout(connection: sqlite3.Connection) -> None:
    """Add the tables for side data unless they exist, inside an open transaction."""
    if not side_layout(connection):
        for statement in _SIDE_LAYOUT:
            connection.execute(statement)


def checked_release(path: Path, connection: sqlite3.Connection) -> int:
    """Return the number that the log's last writer left. Raise StateError for a newer release's or a foreign file."""
    application_id = connection.execute("PRAGMA application_id").fetchone()[0]
    if application_id != APPLICATION_ID:
        raise StateError(f"{path}: not an Assent database", code="not-a-database")
    release = int(connection.execute("PRAGMA user_version").fetchone()[0])
    if release > RELEASE:
        raise StateError(newer_data_text(str(path), release), code="newer-version")
    return release


def check_layout(path: Path, connection: sqlite3.Connection) -> None:
    """Raise StateError if a table, trigger or view was added or changed, since that could change a query's meaning."""
    if not layout_is_ours(connection):
        raise StateError(
            f"{path}: the tables are not those of a record log; the database was altered",
            code="database-altered",
        )


def side_layout(connection: sqlite3.Connection) -> tuple[str, ...]:
    """Return the tables for side data if the log has them. The first commit with side data adds them."""
    return (
        _SIDE_LAYOUT
        if connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'side'").fetchall()
        else ()
    )


def layout_is_ours(connection: sqlite3.Connection) -> bool:
    """Return True if the database has exactly the tables and triggers of the current schema."""
    found = {row[0] for row in connection.execute("SELECT sql FROM sqlite_master LIMIT 64")}
    return found == {*_LAYOUT, *side_layout(connection)}


def record_table_is_ours(connection: sqlite3.Connection) -> bool:
    """Return True if the record table is unaltered and there is no other table or view. Triggers are ignored.

    Rows may be read only in that case. Otherwise a read could run an attacker's query, which might never
    finish.
    """
    query = "SELECT sql FROM sqlite_master WHERE type <> 'trigger' LIMIT 64"
    return [row[0] for row in connection.execute(query)] == [_LAYOUT[0], *side_layout(connection)]
