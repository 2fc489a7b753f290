"""The index of queued payments, of batches and of revoked tokens, in the wallet database.

A payment that waits for its first draft, and a member of a batch, is marked as closed. So it is loaded only when it is
asked for, and thousands of them slow down no other payment.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from sqlite3 import Connection
from typing import NamedTuple

from assent._client.payment_state.database.channel_tables import open_of_token
from assent._client.payment_state.database.doubts import NOT_DOUBTED
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    PaymentRecord,
    QueuedRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.client.tokens import TokenRecord, TokenRevokedRecord
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS

__all__ = [
    "QUEUE_TABLES",
    "REVOKED",
    "UNSIGNED_REQUESTS",
    "BatchGroup",
    "PaymentQueue",
    "Stage",
    "index_queued",
    "index_token",
    "note_drafted",
    "note_requested",
    "note_settled",
    "note_signed",
    "note_stopped",
    "withdraw_revoked",
]

QUEUE_TABLES = """
CREATE TABLE IF NOT EXISTS payment_queue (number INTEGER PRIMARY KEY, payment BLOB UNIQUE, token BLOB, stage INTEGER,
    rate_kvb INTEGER, within INTEGER, outputs INTEGER, members INTEGER, sats INTEGER, at_ms INTEGER,
    deadline_ms INTEGER, body BLOB, batch BLOB, obstacle TEXT DEFAULT '') STRICT;
CREATE INDEX IF NOT EXISTS queue_by_stage ON payment_queue
    (stage, token, rate_kvb, within, number, outputs, members, sats, at_ms) WHERE stage > 0;
CREATE INDEX IF NOT EXISTS queue_by_deadline ON payment_queue (deadline_ms) WHERE stage > 1;
CREATE TABLE IF NOT EXISTS batch_member (batch BLOB, place INTEGER, member BLOB, PRIMARY KEY (batch, place))
    STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS batch_by_member ON batch_member (member);
CREATE TABLE IF NOT EXISTS payment_token (id BLOB PRIMARY KEY, max_unsigned INTEGER, is_revoked INTEGER)
    STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS unsigned_attempt
    (number INTEGER PRIMARY KEY, token BLOB, size INTEGER, requests INTEGER, at_ms INTEGER) STRICT;
"""
"""`batch` is a member's latest batch. `obstacle` says why the last draft failed, and is not rebuilt from the log.

SQLite uses a partial index only if a query repeats its condition.
"""

_RECENT_OR_OPEN = """(at_ms > ?1 OR EXISTS (SELECT 1 FROM payment_attempt a CROSS JOIN payment_record p
    ON p.id = a.payment WHERE a.number = unsigned_attempt.number
    AND a.stop IS NULL AND p.stop IS NULL AND NOT p.is_closed))"""

UNSIGNED_REQUESTS = (
    f"SELECT token, max(1, requests), size, at_ms > ?1 FROM unsigned_attempt WHERE {_RECENT_OR_OPEN}"  # noqa: S608
)
"""A query for the unsigned attempts of queued payments that are still wanted, or were requested after a time."""

_GOING_ON = f"FROM payment_queue WHERE {NOT_DOUBTED}"

_MAX_UNSIGNED = 100
"""The limit for payments that were queued without a token."""

REVOKED = "its token was revoked"


class Stage(IntEnum):
    """How far a queued payment has come. The SQL in this module uses the numbers."""

    PASSED = 0  # signed, stopped, final, or taken into a batch
    UNSIGNED = 1
    TO_DRAFT = 2
    TO_BATCH = 3


class BatchGroup(NamedTuple):
    """The payments that wait to share a transaction: those of one token with the same fee terms."""

    token: bytes
    rate_kvb: int
    within: int
    outputs: int
    oldest_ms: int


def index_queued(db: Connection, entry: QueuedRecord, body: bytes) -> None:
    """Queue a payment that has neither an attempt nor a stop. If it is a batch, take its members out of the queue."""
    row = db.execute(
        "SELECT number, body FROM payment_record p WHERE id = ? AND stop IS NULL"
        " AND NOT EXISTS (SELECT 1 FROM payment_attempt WHERE payment = p.id)"
        " AND NOT EXISTS (SELECT 1 FROM payment_queue WHERE payment = p.id)",
        (entry.payment,),
    ).fetchone()
    if row is None:
        return
    payment, stage = decode(row[1], PaymentRecord), Stage.TO_BATCH if entry.batch else Stage.TO_DRAFT
    sizes = len(payment.outputs), len(entry.members), sum(output.sats for output in payment.outputs)
    terms = entry.token, stage, payment.rate_kvb, entry.within
    db.execute(
        "REPLACE INTO payment_queue VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?,"
        " ? + coalesce((SELECT ms FROM deadline_shift WHERE id = ?2), 0), ?, NULL, '')",
        (row[0], payment.id, *terms, *sizes, payment.at_ms, payment.deadline_ms, body),
    )
    db.execute("UPDATE payment_record SET is_closed = 1 WHERE id = ?", (payment.id,))
    if entry.members:  # a batch that replaces a held one is held too
        inherit = "INSERT OR IGNORE INTO payment_doubt SELECT ? FROM payment_doubt WHERE payment = ?"
        db.execute(inherit, (payment.id, payment.replaces))
    db.executemany(
        "REPLACE INTO batch_member VALUES (?, ?, ?)",
        [(payment.id, place, member) for place, member in enumerate(entry.members)],
    )
    db.executemany(
        "UPDATE payment_queue SET stage = 0, batch = ? WHERE payment = ?",
        [(payment.id, member) for member in entry.members],
    )


def note_drafted(db: Connection, entry: AttemptRecord) -> None:
    """Store that a payment has this attempt, which has just been indexed."""
    db.execute(
        "UPDATE payment_queue SET stage = 1, obstacle = '' WHERE payment = ? AND stage > 1",
        entry.payments[:1],
    )
    added = db.execute(
        "INSERT INTO unsigned_attempt SELECT a.number, q.token, ?, 0, ? FROM payment_attempt a"
        " CROSS JOIN payment_queue q USING (payment) WHERE a.txid = ?",
        (len(entry.psbt), entry.at_ms, entry.txid),
    )
    if added.rowcount:
        forget = f"DELETE FROM unsigned_attempt WHERE NOT {_RECENT_OR_OPEN}"  # noqa: S608
        db.execute(forget, (entry.at_ms - FAILED_WINDOW_MS,))


def note_requested(db: Connection, psbt_hash: bytes, at_ms: int) -> None:
    """Store that the attempt with this PSBT was requested."""
    db.execute(
        "UPDATE unsigned_attempt SET requests = requests + 1, at_ms = ?"
        " WHERE number IN (SELECT number FROM payment_attempt WHERE psbt_hash = ?)",
        (at_ms, psbt_hash),
    )


def note_signed(db: Connection, psbt_hash: bytes) -> None:
    """Store that the attempt with this PSBT is signed."""
    db.execute(
        "UPDATE payment_queue SET stage = 0 WHERE payment IN (SELECT payment FROM payment_attempt WHERE psbt_hash = ?)",
        (psbt_hash,),
    )
    db.execute(  # some nodes may have counted a withdrawn request as failed before the others signed it
        "DELETE FROM unsigned_attempt WHERE number IN (SELECT a.number FROM payment_attempt a"
        " CROSS JOIN payment_record p ON p.id = a.payment"
        " WHERE a.psbt_hash = ? AND a.stop IS NULL AND p.stop IS NULL)",
        (psbt_hash,),
    )


def note_settled(db: Connection, payment_id: bytes) -> None:
    """Store that a payment's result is final. It may have been mined although its signature never arrived here."""
    db.execute("UPDATE payment_queue SET stage = 0 WHERE payment = ?", (payment_id,))


def note_stopped(db: Connection, entry: StopRecord, body: bytes) -> None:
    """Take a stopped payment out of the queue. A batch passes its stop to the members that no later batch has."""
    db.execute(
        "UPDATE payment_record SET is_closed = 0 WHERE id = (SELECT payment FROM payment_queue"
        " WHERE payment = ? AND stage > 1)",
        (entry.payment,),
    )
    db.execute("UPDATE payment_queue SET stage = 0, obstacle = '' WHERE payment = ?", (entry.payment,))
    db.execute(
        "UPDATE payment_record SET stop = ?1 WHERE (stop IS NULL OR ?2) AND id IN (SELECT member FROM batch_member m"
        " CROSS JOIN payment_queue q ON q.payment = m.member WHERE m.batch = ?3 AND q.batch = ?3)",
        (body, entry.reason is StopReason.CANCEL, entry.payment),
    )


def index_token(db: Connection, entry: TokenRecord) -> None:
    """Store a token's limit. A second record with its id changes nothing."""
    db.execute("INSERT OR IGNORE INTO payment_token VALUES (?, ?, 0)", (entry.id, entry.max_unsigned))
    if entry.app:
        db.execute("INSERT OR IGNORE INTO app_token VALUES (?)", (entry.id,))


def withdraw_revoked(db: Connection, entry: TokenRevokedRecord) -> list[StopRecord]:
    """Mark a token as revoked, and return the stops that this implies.

    They end its payments that were never signed, and the unsigned bumps of its others. A cancellation goes on, because
    it may be the owner's, and the only way to get the coins back.
    """
    if db.execute("SELECT 1 FROM payment_token WHERE id = ? AND is_revoked", (entry.id,)).fetchone():
        return []
    db.execute("REPLACE INTO payment_token VALUES (?, 0, 1)", (entry.id,))
    unsigned = db.execute(
        "SELECT payment, x'' FROM payment_queue WHERE stage > 0 AND token = ?1 UNION ALL"
        " SELECT a.payment, a.txid FROM payment_record p CROSS JOIN payment_queue q ON q.payment = p.id"
        " CROSS JOIN payment_attempt a ON a.payment = p.id"
        " WHERE NOT p.is_closed AND p.stop IS NULL AND q.token = ?1 AND q.stage = 0 AND a.raw = x''"
        " AND EXISTS (SELECT 1 FROM payment_attempt WHERE payment = p.id AND raw <> x'')",
        (entry.id,),
    ).fetchall()
    unsigned += ((payment_id, b"") for payment_id in open_of_token(db, entry.id))
    return [StopRecord(entry.at_ms, id_, txid, StopReason.WITHDRAW, REVOKED) for id_, txid in unsigned]


class PaymentQueue:
    """Looks up the queued payments of one wallet."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book

    def has_waiting(self) -> bool:
        """Return True if any payment waits for its first draft or for a batch."""
        return bool(self._book.rows("SELECT 1 FROM payment_queue WHERE stage > 1 LIMIT 1"))

    def all_waiting(self) -> list[bytes]:
        """Return the ids of the payments that wait for their first draft or for a batch, held or not."""
        return self._ids("SELECT payment FROM payment_queue WHERE stage > 1")

    def has_unfinished(self) -> bool:
        """Return True if any queued payment waits, or has a result that is not final."""
        query = (
            "SELECT 1 FROM payment_record CROSS JOIN payment_queue USING (number)"
            " WHERE NOT is_closed AND stop IS NULL LIMIT 1"
        )
        return self.has_waiting() or bool(self._book.rows(query))

    def tokens_to_draft(self) -> list[bytes]:
        """Return the ids of the tokens that have a payment to draft."""
        return self._ids(f"SELECT DISTINCT token {_GOING_ON} AND stage > 0 AND stage = 2")

    def to_draft(self, token: bytes) -> list[bytes]:
        """Return the ids of a token's payments that wait for their first draft, oldest first."""
        query = f"SELECT payment {_GOING_ON} AND stage > 0 AND stage = 2 AND token = ? ORDER BY number"
        return self._ids(query, token)

    def batch_groups(self) -> list[BatchGroup]:
        """Return the groups of payments that wait for a batch."""
        query = (
            f"SELECT token, rate_kvb, within, sum(outputs), min(at_ms) {_GOING_ON}"
            " AND stage > 0 AND stage = 3 GROUP BY token, rate_kvb, within"
        )
        return [BatchGroup(*row) for row in self._book.rows(query)]

    def to_batch(self, group: BatchGroup, most: int) -> list[bytes]:
        """Return the ids of the oldest `most` payments of a group."""
        query = (
            f"SELECT payment {_GOING_ON} AND stage > 0 AND stage = 3 AND token = ? AND rate_kvb = ?"
            " AND within = ? ORDER BY number LIMIT ?"
        )
        return self._ids(query, group.token, group.rate_kvb, group.within, most)

    def overdue(self, now_ms: int) -> list[bytes]:
        """Return the ids of the waiting payments whose deadline has passed."""
        return self._ids(f"SELECT payment {_GOING_ON} AND stage > 1 AND deadline_ms <= ?", now_ms)

    def waiting(self, token: bytes | None = None) -> tuple[int, int | None]:
        """Return how many payments of a token, or of all, wait to be drafted, and when the oldest was queued."""
        query = (
            "SELECT coalesce(sum(max(1, members)), 0), min(at_ms) FROM payment_queue"
            " WHERE stage > 0 AND stage IN (2, 3) AND (?1 IS NULL OR token = ?1)"
        )
        [(count, oldest_ms)] = self._book.rows(query, token)
        return count, oldest_ms

    def owed_sats(self) -> int:
        """Return the sum that queued payments will pay, and that has not left the balance yet."""
        mined = (  # with a signature that the coordinator withheld
            f"SELECT total(sats) {_GOING_ON} AND stage > 0 AND stage = 1 AND EXISTS"  # noqa: S608
            " (SELECT 1 FROM payment_attempt a CROSS JOIN tx USING (txid) WHERE a.payment = payment_queue.payment)"
        )
        return self._book.scalar(f"SELECT total(sats) - ({mined}) {_GOING_ON} AND stage > 0")

    def members(self, batch_id: bytes) -> list[bytes]:
        """Return the ids of a batch's members in the order of its outputs. Any other payment has none."""
        return self._ids("SELECT member FROM batch_member WHERE batch = ? ORDER BY place", batch_id)

    def batches(self, member_id: bytes) -> list[bytes]:
        """Return the ids of the batches that have had this member, oldest first."""
        query = (
            "SELECT m.batch FROM batch_member m CROSS JOIN payment_queue q ON q.payment = m.batch"
            " WHERE m.member = ? ORDER BY q.number"
        )
        return self._ids(query, member_id)

    def is_token_or_batch(self, payment_id: bytes) -> bool:
        """Return True if a token started this payment, or if it is a batch."""
        query = (
            "SELECT 1 FROM payment_queue WHERE payment = ?1 AND (token <> x'' OR members > 0)"
            " UNION ALL SELECT 1 FROM channel_payment WHERE payment = ?1 AND token <> x''"
        )
        return bool(self._book.rows(query, payment_id))

    def max_unsigned(self, token: bytes) -> int:
        """Return how many of a token's payments may wait for a signature at once."""
        rows = self._book.rows("SELECT max_unsigned FROM payment_token WHERE id = ?", token)
        return int(rows[0][0]) if rows else _MAX_UNSIGNED

    def is_revoked(self, token: bytes) -> bool:
        """Return True if the token with this id was revoked."""
        return bool(self._book.rows("SELECT 1 FROM payment_token WHERE id = ? AND is_revoked", token))

    def store_obstacles(self, obstacles: Iterable[tuple[bytes, str]]) -> None:
        """Store, by payment id, why a payment could not be drafted."""
        if rows := [(text, payment_id) for payment_id, text in obstacles]:
            with self._book.writing() as db:
                db.executemany("UPDATE payment_queue SET obstacle = ? WHERE payment = ? AND stage > 1", rows)

    def _ids(self, query: str, *values: object) -> list[bytes]:
        return [found for (found,) in self._book.rows(query, *values)]
