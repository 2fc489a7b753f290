"""The tables of a wallet database that say how far each subscription has come in the event log."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from msgspec import msgpack

from assent._client.deliveries.subscriptions import find_subscriptions
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.settings.service_config import ServiceConfig
from cluster.errors import StateError
from cluster.io.walletdb.database import WalletDb

__all__ = ["DeliveryStore", "Position", "Postponed", "forget_other_subscriptions", "webhook_backlog"]

_TABLES = """
CREATE TABLE IF NOT EXISTS delivery_postponed (subscription TEXT, cursor TEXT, event BLOB, retries INTEGER,
    due_ms INTEGER, PRIMARY KEY (subscription, cursor)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS delivery_by_due ON delivery_postponed (subscription, due_ms);
CREATE TABLE IF NOT EXISTS delivery_request
    (subscription TEXT, request_id TEXT, expires_ms INTEGER, PRIMARY KEY (subscription, request_id))
    STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS delivery_position
    (subscription TEXT PRIMARY KEY, since_ms INTEGER, cursor TEXT, failing_since_ms INTEGER) STRICT, WITHOUT ROWID;
"""


class Position(NamedTuple):
    """Every event up to `cursor` is delivered, postponed or unwanted. The next has failed since `failing_since_ms`."""

    cursor: str
    failing_since_ms: int | None = None


class Postponed(NamedTuple):
    """An event that an endpoint did not accept although it accepted a later one."""

    event: WalletEvent
    retries: int
    due_ms: int


class DeliveryStore:
    """The progress of one subscription in one wallet, which it has covered since `since_ms`."""

    def __init__(self, book: WalletDb, subscription_id: str, since_ms: int) -> None:
        self.book, self.since_ms, self._id = book, since_ms, subscription_id
        if not _has_tables(book):
            book.lay_out(_TABLES)

    def position(self) -> Position | None:
        """Return the stored position, or None if there is none."""
        query = (
            "SELECT cursor, failing_since_ms FROM delivery_position WHERE subscription = ? AND since_ms = ?"
        )
        return next((Position(*row) for row in self.book.rows(query, self._id, self.since_ms)), None)

    def store_position(self, position: Position) -> None:
        """Store the position."""
        with self.book.writing() as db:
            db.execute(
                "REPLACE INTO delivery_position VALUES (?, ?, ?, ?)", (self._id, self.since_ms, *position)
            )

    def postpone(self, postponed: Iterable[Postponed]) -> None:
        """Store events to be tried again, or their new times."""
        rows = ((self._id, p.event.cursor, msgpack.encode(p.event), p.retries, p.due_ms) for p in postponed)
        with self.book.writing() as db:
            db.executemany("REPLACE INTO delivery_postponed VALUES (?, ?, ?, ?, ?)", rows)

    def next_due(self, now_ms: int) -> Postponed | None:
        """Return the postponed event that has been due the longest, or None."""
        query = (
            "SELECT event, retries, due_ms FROM delivery_postponed WHERE subscription = ? AND due_ms <= ?"
            " ORDER BY due_ms, cursor LIMIT 1"
        )
        for event, retries, due_ms in self.book.rows(query, self._id, now_ms):
            return Postponed(msgpack.decode(event, type=WalletEvent), retries, due_ms)
        return None

    def forget_postponed(self, cursor: str) -> None:
        """Delete a postponed event."""
        with self.book.writing() as db:
            db.execute(
                "DELETE FROM delivery_postponed WHERE subscription = ? AND cursor = ?", (self._id, cursor)
            )

    def was_notified(self, request_id: str) -> bool:
        """Return True if people have been told of this signing request."""
        query = "SELECT 1 FROM delivery_request WHERE subscription = ? AND request_id = ?"
        return bool(self.book.rows(query, self._id, request_id))

    def store_notified(self, request_id: str, expires_ms: int, now_ms: int) -> None:
        """Store that people have been told of a signing request, and forget the requests that have expired."""
        with self.book.writing() as db:
            db.execute("DELETE FROM delivery_request WHERE expires_ms < ?", (now_ms,))
            db.execute("REPLACE INTO delivery_request VALUES (?, ?, ?)", (self._id, request_id, expires_ms))

    def count_undelivered(self, log: EventLog) -> int:
        """Return the number of postponed events, and of all events after the position."""
        with self.book.reading():
            count = self.book.scalar(
                "SELECT count(*) FROM delivery_postponed WHERE subscription = ?", self._id
            )
            position = self.position()
            try:
                return count + log.count_after(position.cursor if position else log.before(self.since_ms))
            except StateError:  # a new epoch has begun
                return count + log.count_after(None)


def forget_other_subscriptions(book: WalletDb, ids: Collection[str]) -> None:
    """Delete the progress of the entries that have been removed from service.yaml."""
    with book.writing() as db:
        for table in ("delivery_position", "delivery_postponed", "delivery_request"):
            statement = f"DELETE FROM {table} WHERE subscription NOT IN ({','.join('?' * len(ids))})"  # noqa: S608
            db.execute(statement, tuple(ids))


def webhook_backlog(book: WalletDb, config: ServiceConfig) -> int:
    """Return how many of a wallet's events are still to be delivered, added up over all webhooks.

    The time does not depend on the length of the log. While an endpoint is behind, the events that its `events`
    filter will skip count too.
    """
    if not config.webhooks:
        return 0
    log = EventLog(book)
    name, subscriptions = log.epoch.wallet_name, find_subscriptions(book.file.parent, config.webhooks)
    return sum(
        DeliveryStore(book, subscription.id, since_ms).count_undelivered(log)
        for subscription in filter(None, subscriptions)
        if (since_ms := subscription.since_ms(name)) is not None
    )


def _has_tables(book: WalletDb) -> bool:
    return bool(book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'delivery_position'"))
