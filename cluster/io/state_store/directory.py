"""A state store in a directory, such as another disk, a USB stick or a network share that is backed up.

It is one SQLite file with a rollback journal, because a write-ahead log does not work on a network share.
Several nodes may share a directory, each with its own keyspace. The semantics are those of a VSS server, and
the contents are encrypted.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from cluster.io.presence import is_dir
from cluster.io.state_store.protocol import (
    ANY_VERSION,
    FIRST_VERSION,
    GLOBAL_VERSION_KEY,
    MAX_KEY_CHARS,
    MAX_PAGE,
    MAX_VALUE_BYTES,
    MAX_VERSION,
    KeyValue,
    KeyVersion,
    NoSuchKey,
    Page,
    StoreDamaged,
    StoreUnavailable,
    VersionConflict,
    check_put,
)

__all__ = ["FILE_NAME", "DirectoryStore"]

FILE_NAME = "state-store.sqlite3"

_PRAGMAS = ("trusted_schema = OFF", "cell_size_check = ON", "synchronous = EXTRA", "fullfsync = ON")
"""The connection's pragmas. Outside WAL mode, EXTRA is needed to sync the directory when the journal is deleted."""

APPLICATION_ID = 0x41535353
"""The SQLite application id of a state store (`ASSS`)."""

BUSY_MS = 5_000
"""How long to wait for another node that is writing to the same directory."""

_ROLLBACK_JOURNAL = b"\x01\x01"
"""The header bytes at offset `_MODE_AT` of a database that uses a rollback journal."""

_MODE_AT = 18

_SUPER_JOURNAL_MAGIC = bytes.fromhex("d9d505f920a163d7")
"""The last bytes of a journal that belongs to a multi-database transaction and names a super-journal file."""

_LAYOUT = (
    """CREATE TABLE object (
    sort_order INTEGER PRIMARY KEY AUTOINCREMENT,
    store_id TEXT NOT NULL,
    key TEXT NOT NULL,
    version INTEGER NOT NULL,
    value BLOB NOT NULL,
    UNIQUE (store_id, key)
)""",
)

_WHOLE_LAYOUT = frozenset((*_LAYOUT, "CREATE TABLE sqlite_sequence(name,seq)"))
"""The complete expected schema. It includes SQLite's own table, because an attacker could imitate that name."""


class DirectoryStore:
    """A versioned key-value store in a SQLite file, for one node's backup. Use it only in the thread that opened it."""

    def __init__(self, directory: Path, store_id: str) -> None:
        """Open the store, creating an empty one if needed. Raise StoreUnavailable if the directory does not exist."""
        self._store_id = store_id
        self._prepared = False
        self.path = directory / FILE_NAME
        if not is_dir(directory):
            raise StoreUnavailable(f"{directory}: no such directory; is the disk mounted?")
        try:
            flags = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
            # Keep this descriptor open, because closing it would release SQLite's POSIX locks on the same file.
            self._file = os.open(self.path, flags, 0o600)
        except OSError as error:
            raise StoreUnavailable(f"{self.path}: {(error.strerror or '').lower()}") from None
        try:
            self._inode = os.fstat(self._file).st_ino
            with self._guarded():
                self._connection = self._connect()
                self._prepare()
        except BaseException:
            os.close(self._file)
            raise

    @property
    def where(self) -> str:
        """The store's location, for display."""
        return str(self.path.parent)

    def get_object(self, key: str) -> KeyValue:
        """Return the object under `key`. Raise NoSuchKey if there is none."""
        with self._guarded():
            stored = self._version_and_value(key)
        if stored is not None:
            return KeyValue(key, *stored)
        if key == GLOBAL_VERSION_KEY:
            return KeyValue(key, 0, b"")
        raise NoSuchKey(f"{self.where}: no object {key}")

    def put_objects(
        self,
        transaction_items: Sequence[KeyValue],
        delete_items: Sequence[KeyVersion] = (),
        global_version: int | None = None,
    ) -> None:
        """Write and delete objects atomically. Raise VersionConflict if any version differs."""
        check_put(transaction_items, delete_items)
        items = list(transaction_items)
        if global_version is not None:
            items.append(KeyValue(GLOBAL_VERSION_KEY, global_version, b""))
        with self._guarded(), self._transaction():
            fits = [self._write(item) for item in items] + [self._remove(item) for item in delete_items]
            if not all(fits):
                raise VersionConflict(f"{self.where}: an object does not have the expected version")

    def delete_object(self, item: KeyVersion) -> None:
        """Delete an object if it exists with the given version."""
        with self._guarded(), self._transaction():
            self._remove(item)

    def list_key_versions(
        self, key_prefix: str = "", page_size: int = MAX_PAGE, page_token: str = ""
    ) -> Page:
        """Return one page of keys, newest first."""
        below = int(page_token) if page_token else 2**62
        limit = min(max(page_size, 0), MAX_PAGE)
        with self._guarded():
            rows = self._connection.execute(
                "SELECT sort_order, substr(key, 1, ?), version FROM object"
                " NOT INDEXED WHERE store_id = ? AND sort_order < ?"  # by the index, each page would sort all keys
                " AND key <> ? AND substr(key, 1, ?) = ? ORDER BY sort_order DESC LIMIT ?",
                (
                    MAX_KEY_CHARS + 1,
                    *(self._store_id, below, GLOBAL_VERSION_KEY),
                    *(len(key_prefix), key_prefix, limit + 1),
                ),
            ).fetchall()
            first = None if page_token else self.get_object(GLOBAL_VERSION_KEY).version
        more = 0 < limit < len(rows)
        keys = tuple(KeyVersion(self._key(key), self._version(version)) for _, key, version in rows[:limit])
        return Page(keys, str(rows[limit - 1][0]) if more else "", first)

    def close(self) -> None:
        """Close the database. Safe to call twice."""
        self._connection.close()
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def _connect(self) -> sqlite3.Connection:
        uri = f"{self.path.absolute().as_uri()}?mode=rw"
        connection = sqlite3.connect(uri, uri=True, isolation_level=None, timeout=BUSY_MS / 1000)
        connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES + 64 * 1024)
        connection.setlimit(sqlite3.SQLITE_LIMIT_ATTACHED, 0)
        return connection

    def _prepare(self) -> None:
        try:
            for statement in _PRAGMAS:
                self._connection.execute(f"PRAGMA {statement}")
            with self._transaction():
                if not self._connection.execute("SELECT 1 FROM sqlite_master").fetchone():
                    for statement in _LAYOUT:
                        self._connection.execute(statement)
                    self._connection.execute(f"PRAGMA application_id = {APPLICATION_ID}")
            if self._connection.execute("PRAGMA application_id").fetchone()[0] != APPLICATION_ID:
                raise StoreDamaged(f"{self.path}: not a state store")
            self._check_layout()
            self._prepared = True
        except BaseException:
            self._connection.close()
            raise

    def _check_files(self) -> None:
        """Raise StoreDamaged if an attacker has planted files that SQLite cannot open safely.

        A database in WAL mode is rejected, because truncating its memory-mapped log would crash this process.
        So is a multi-database journal, which can make SQLite delete a file at any path.
        """
        if os.pread(self._file, 2, _MODE_AT) not in {b"", _ROLLBACK_JOURNAL}:
            raise StoreDamaged(f"{self.path}: not a state store, or it was altered")
        journal = self.path.with_name(f"{FILE_NAME}-journal")
        if _end_of(journal, len(_SUPER_JOURNAL_MAGIC)) == _SUPER_JOURNAL_MAGIC:
            raise StoreDamaged(
                f"{journal}: unsafe journal: it names another file, which SQLite would delete; remove the journal"
            )

    def _check_layout(self) -> None:
        """Raise StoreDamaged if the schema was altered, since an added trigger or view could run an endless query."""
        query = "SELECT sql FROM sqlite_master WHERE sql IS NOT NULL LIMIT 8"
        schema = [row[0] for row in self._connection.execute(query)]
        if len(schema) != len(_WHOLE_LAYOUT) or set(schema) != _WHOLE_LAYOUT:
            raise StoreDamaged(f"{self.path}: not a state store, or it was altered")

    def _version_and_value(self, key: str) -> tuple[int, bytes] | None:
        row = self._connection.execute(
            "SELECT version, value FROM object WHERE store_id = ? AND key = ?", (self._store_id, key)
        ).fetchone()
        if row is None:
            return None
        if not isinstance(row[1], bytes):
            raise StoreDamaged(f"{self.path}: an object has an invalid value")
        return self._version(row[0]), row[1]

    def _key(self, value: object) -> str:
        """Return a key read from the database. Raise StoreDamaged if it is not text, or too long to list safely."""
        # Only text gets here, because in SQLite a blob never matches the text prefix, even an empty one.
        if not isinstance(value, str) or len(value) > MAX_KEY_CHARS:
            raise StoreDamaged(f"{self.path}: an object has an invalid key")
        return value

    def _version(self, value: object) -> int:
        """Return a version number read from the untrusted database. Raise StoreDamaged if it is invalid."""
        if not isinstance(value, int) or not 0 <= value <= MAX_VERSION:
            raise StoreDamaged(f"{self.path}: an object has an invalid version")
        return value

    def _write(self, item: KeyValue) -> bool:
        """Write an object if its expected version matches, and return True if it was written."""
        primary_key = (self._store_id, item.key)
        if item.version == ANY_VERSION:
            query = (
                "INSERT INTO object (store_id, key, version, value) VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE"
            )
            query += " SET version = excluded.version, value = excluded.value"
            cursor = self._connection.execute(query, (*primary_key, FIRST_VERSION, item.value))
        elif item.version == 0:
            query = "INSERT INTO object (store_id, key, version, value) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING"
            cursor = self._connection.execute(query, (*primary_key, FIRST_VERSION, item.value))
        else:
            query = "UPDATE object SET version = version + 1, value = ? WHERE store_id = ? AND key = ? AND version = ?"
            cursor = self._connection.execute(query, (item.value, *primary_key, item.version))
        return cursor.rowcount == 1

    def _remove(self, item: KeyVersion) -> bool:
        """Delete an object if its expected version matches, and return True if it was deleted."""
        query = "DELETE FROM object WHERE store_id = ? AND key = ? AND (? = -1 OR version = ?)"
        cursor = self._connection.execute(query, (self._store_id, item.key, item.version, item.version))
        return cursor.rowcount == 1

    def _check_same_file(self) -> None:
        """Raise StoreUnavailable if the file was deleted or replaced, since later writes would silently be lost."""
        try:
            same = self.path.stat().st_ino == self._inode
        except OSError:
            same = False
        if not same:
            raise StoreUnavailable(f"{self.path}: this file was removed or replaced")

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        self._check_same_file()
        self._connection.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._connection.execute("COMMIT")
        except BaseException:
            with suppress(sqlite3.Error):
                self._connection.execute("ROLLBACK")
            raise

    @contextmanager
    def _guarded(self) -> Iterator[None]:
        """Check that the files are safe, and turn errors in the block into StoreDamaged or StoreUnavailable."""
        try:
            self._check_files()
            if self._prepared:
                self._check_layout()
            yield
        except OSError as error:
            raise StoreUnavailable(f"{self.path}: {(error.strerror or '').lower()}") from None
        except (sqlite3.Error, UnicodeError) as error:
            code = getattr(error, "sqlite_errorname", "") or ""
            if code.startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_FORMAT")) or not code:
                raise StoreDamaged(f"{self.path}: the state store is damaged") from None
            raise StoreUnavailable(f"{self.path}: cannot access the state store ({code})") from None


def _end_of(path: Path, size: int) -> bytes:
    """Return the last `size` bytes of a file, or b"" if the file is missing or shorter."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except FileNotFoundError:
        return b""
    try:
        file_size = os.fstat(descriptor).st_size
        return os.pread(descriptor, size, file_size - size) if file_size >= size else b""
    finally:
        os.close(descriptor)
