"""A state store in PostgreSQL. Each role has its own table, in the schema of its name, which no other role can use.

A read can show rows that the synchronous replica lacks. The answer to a write, even to an empty one or as a
VersionConflict, proves that the replica has everything that this server showed before it.

Default privileges separate the roles, so an administrator installs no row policies. The system's libpq is used, so
that it and its OpenSSL get the system's security updates.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

from cluster.io.state_store import postgres_sql as sql
from cluster.io.state_store.postgres_connection import PostgresConnection, Row, is_verified
from cluster.io.state_store.postgres_errors import StatementFailed, statement_error
from cluster.io.state_store.postgres_url import parse_url
from cluster.io.state_store.protocol import (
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
    StoreLoginRefused,
    StoreUnavailable,
    VersionConflict,
    check_put,
)

__all__ = ["Durability", "PostgresStore"]

USUAL_VALUE_BYTES = 128 * 1024
"""A larger value is fetched by a second statement, whose deadline allows for its size."""

_TRUE = b"\x01"


class Durability(NamedTuple):
    """What the server waits for before it confirms a write: a replica, and its own disk."""

    has_replica: bool
    has_fsync: bool


class PostgresStore:
    """The objects of one store id in PostgreSQL. Calls from several threads take turns."""

    def __init__(self, url: str, store_id: str, *, timeout_s: float) -> None:
        """Set up the client. The first call connects, and the first write creates the table."""
        self._url = parse_url(url)
        self._connection = PostgresConnection(self._url, timeout_s)
        self._store_id = store_id.encode()
        self._table = ""
        self._lock = threading.Lock()

    @property
    def where(self) -> str:
        """The server's URL, for display."""
        return self._url.where

    @property
    def is_verified(self) -> bool:
        """True if the server is reached on this machine, or must prove its name. This needs no connection."""
        return is_verified(self._url)

    def get_object(self, key: str) -> KeyValue:
        """Return the object under `key`. Raise NoSuchKey if there is none."""
        rows = self._select(sql.GET, 3, [self._store_id, key.encode(), sql.bigint(USUAL_VALUE_BYTES)])
        if rows and USUAL_VALUE_BYTES < (size := self._number(rows[0][1])) <= MAX_VALUE_BYTES:
            rows = self._select(sql.GET, 3, [self._store_id, key.encode(), sql.bigint(MAX_VALUE_BYTES)], size)
        if not rows:
            if key == GLOBAL_VERSION_KEY:
                return KeyValue(key, 0, b"")
            raise NoSuchKey(f"{self.where}: no object {key}")
        version, length, value = rows[0]
        if self._number(length) != len(value) or len(value) > MAX_VALUE_BYTES:
            raise StoreDamaged(f"{self.where}: an object has an invalid value")
        return KeyValue(key, self._number(version), value)

    def put_objects(
        self,
        transaction_items: Sequence[KeyValue],
        delete_items: Sequence[KeyVersion] = (),
        global_version: int | None = None,
    ) -> None:
        """Write and delete objects atomically and durably. Raise VersionConflict if any version differs."""
        check_put(transaction_items, delete_items)
        items = list(transaction_items)
        if global_version is not None:
            items.append(KeyValue(GLOBAL_VERSION_KEY, global_version, b""))
        with self._connected():
            if not self._table:
                self._create_table()
            try:
                self._write(items, delete_items)
                return
            except StatementFailed as failure:
                if failure.sqlstate != sql.CONFLICT:
                    raise
            # The caller may find that it conflicts with its own unanswered write, and take that as confirmed.
            self._write((), ())
        raise VersionConflict(f"{self.where}: an object does not have the expected version")

    def delete_object(self, item: KeyVersion) -> None:
        """Delete an object if it exists with the given version."""
        with suppress(VersionConflict):
            self.put_objects((), [item])

    def list_key_versions(
        self, key_prefix: str = "", page_size: int = MAX_PAGE, page_token: str = ""
    ) -> Page:
        """Return one page of keys, newest first."""
        below = sql.bigint(int(page_token) if page_token else MAX_VERSION)
        limit = min(max(page_size, 0), MAX_PAGE)
        global_version = None if page_token else self.get_object(GLOBAL_VERSION_KEY).version
        rows = self._select(sql.LIST, 3, [self._store_id, below, key_prefix.encode(), sql.bigint(limit + 1)])
        keys = tuple(KeyVersion(self._key(key), self._number(version)) for _, key, version in rows[:limit])
        token = str(self._number(rows[limit - 1][0])) if 0 < limit < len(rows) else ""
        return Page(keys, token, global_version)

    def store_ids(self) -> tuple[str, ...]:
        """Return up to 100 store ids under which this role has objects. Its login can change all of them."""
        return tuple(self._key(store_id) for (store_id,) in self._select(sql.STORE_IDS, 1, ()))

    def reaches_other_roles(self) -> bool:
        """Return True if the login administers the server, or can use or drop another role's store."""
        with self._connected():
            return self._one_row(sql.REACH, 1) == (_TRUE,)

    def durability(self) -> Durability:
        """Ask the server for its present settings, which a failover can change."""
        with self._connected():
            return Durability(*(column == _TRUE for column in self._one_row(sql.DURABILITY, 2)))

    def close(self) -> None:
        """Close the connection. Safe to call twice."""
        with self._lock:
            self._connection.close()

    @contextmanager
    def _connected(self) -> Iterator[None]:
        """Connect if needed. Disconnect after any failure, so that the next call looks for the primary again."""
        with self._lock:
            try:
                if not self._connection.is_open:
                    self._table = ""
                    self._connection.open()
                self._table = self._table or self._find_table()
                yield
            except StatementFailed as failure:
                self._connection.close()
                raise statement_error(self.where, failure.sqlstate) from None
            except BaseException:
                self._connection.close()
                raise

    def _find_table(self) -> str:
        """Return the quoted name of the role's table, or "" if it has none yet."""
        role, exists, is_foreign, is_altered = self._one_row(sql.FIND, 4)
        if is_foreign == _TRUE:
            raise StoreLoginRefused(
                f"{self.where}: another role owns this role's schema or its table assent_objects; "
                "return them with ALTER SCHEMA and ALTER TABLE ... OWNER TO"
            )
        if is_altered == _TRUE:
            raise StoreDamaged(f"{self.where}: assent_objects is not an ordinary logged table; make it one")
        schema = role.decode(errors="replace").replace('"', '""')
        return f'"{schema}".assent_objects' if exists == _TRUE else ""

    def _create_table(self) -> None:
        try:
            self._connection.run(sql.CREATE)
        except StatementFailed as failure:
            if failure.sqlstate not in sql.CREATED_MEANWHILE:
                raise
        self._table = self._find_table()
        if not self._table:
            raise StoreUnavailable(
                f"{self.where}: cannot create the table assent_objects; see the server's log"
            )

    def _write(self, items: Sequence[KeyValue], deletions: Sequence[KeyVersion]) -> None:
        values = [
            self._store_id,
            sql.byteas([item.key.encode() for item in items]),
            sql.bigints([item.version for item in items]),
            sql.byteas([item.value for item in items]),
            sql.byteas([item.key.encode() for item in deletions]),
            sql.bigints([item.version for item in deletions]),
        ]
        self._one_row(sql.WRITE.format(table=self._table), 3, values)

    def _select(
        self, statement: str, columns: int, values: Sequence[bytes], reply_bytes: int = 0
    ) -> list[Row]:
        with self._connected():
            if not self._table:
                return []
            rows = self._connection.run(statement.format(table=self._table), values, reply_bytes)
        if any(len(row) != columns for row in rows):
            raise self._malformed()
        return rows

    def _one_row(self, statement: str, columns: int, values: Sequence[bytes] = ()) -> Row:
        rows = self._connection.run(statement, values)
        if len(rows) != 1 or len(rows[0]) != columns:
            raise self._malformed()
        return rows[0]

    def _malformed(self) -> StoreUnavailable:
        return StoreUnavailable(f"{self.where}: malformed reply; is the server PostgreSQL?")

    def _number(self, column: bytes) -> int:
        if len(column) != 8 or (number := int.from_bytes(column)) > MAX_VERSION:
            raise StoreDamaged(f"{self.where}: an object has an invalid version, size or position")
        return number

    def _key(self, column: bytes) -> str:
        with suppress(UnicodeDecodeError):
            if len(key := column.decode()) <= MAX_KEY_CHARS:
                return key
        raise StoreDamaged(f"{self.where}: an object has an invalid key")
