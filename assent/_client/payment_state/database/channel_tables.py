"""Indexes the records of payments through channels, and of our own invoices, in the wallet database.

Such a payment is marked as closed from the start, so the driver of transactions never loads it.
"""

from __future__ import annotations

from sqlite3 import Connection

from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.channel_accounts import (
    ChannelAccountRecord,
    ChannelSumRecord,
    ForwardRecord,
    MovementRecord,
)
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    ChannelResultRecord,
    InvoiceCancelledRecord,
    InvoicePaidRecord,
    InvoiceRecord,
    PaymentRecord,
)
from cluster.protocol.records.log import Body

__all__ = [
    "CHANNEL_TABLES",
    "UNAPPROVED_REQUESTS",
    "index_channel_record",
    "note_stopped",
    "open_of_token",
]

# `stage` is what the driver has to do for a payment: 0 if it has ended, 1 if it is requested, 2 if it waits.
CHANNEL_TABLES = """
CREATE TABLE IF NOT EXISTS channel_payment (number INTEGER PRIMARY KEY, payment BLOB UNIQUE, token BLOB,
    stage INTEGER, deadline_ms INTEGER, body BLOB, requests INTEGER DEFAULT 0, request_id BLOB, request BLOB,
    result BLOB, moved_ms INTEGER, refused_ms INTEGER, progress TEXT DEFAULT '', trouble TEXT DEFAULT '',
    verdicts BLOB, is_reported INTEGER DEFAULT 0) STRICT;
CREATE INDEX IF NOT EXISTS channel_payment_open ON channel_payment (stage, token, number) WHERE stage > 0;
CREATE INDEX IF NOT EXISTS channel_payment_request ON channel_payment (request_id);
CREATE INDEX IF NOT EXISTS channel_payment_due ON channel_payment (deadline_ms) WHERE stage = 2;
CREATE INDEX IF NOT EXISTS channel_payment_refused ON channel_payment (refused_ms) WHERE refused_ms IS NOT NULL;
CREATE INDEX IF NOT EXISTS channel_payment_unreported ON channel_payment (number) WHERE NOT is_reported;
CREATE TABLE IF NOT EXISTS app_token (token BLOB PRIMARY KEY) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS app_charge (payment BLOB PRIMARY KEY, token BLOB, msat INTEGER, at_ms INTEGER,
    ended_ms INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS app_charge_ended ON app_charge (token, ended_ms, msat);
CREATE TABLE IF NOT EXISTS app_transaction (hash BLOB, is_sent INTEGER, token BLOB, payment BLOB UNIQUE,
    at_ms INTEGER, is_paid INTEGER, UNIQUE (hash, is_sent, token)) STRICT;
CREATE INDEX IF NOT EXISTS app_transaction_listed ON app_transaction (token, 2 * is_sent + is_paid, at_ms);
CREATE TABLE IF NOT EXISTS app_request (key TEXT PRIMARY KEY, at_ms INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS app_request_by_age ON app_request (at_ms);
CREATE TABLE IF NOT EXISTS own_invoice (number INTEGER PRIMARY KEY, hash BLOB UNIQUE, key TEXT, expires_ms INTEGER,
    body BLOB, paid BLOB, moved_ms INTEGER, is_watched INTEGER DEFAULT 1, is_reported INTEGER DEFAULT 1) STRICT;
CREATE INDEX IF NOT EXISTS invoice_by_key ON own_invoice (key) WHERE key <> '';
CREATE INDEX IF NOT EXISTS invoice_watched ON own_invoice (number) WHERE is_watched;
CREATE INDEX IF NOT EXISTS invoice_unreported ON own_invoice (number) WHERE NOT is_reported;
CREATE TABLE IF NOT EXISTS cancelled_invoice (hash BLOB PRIMARY KEY, cancelled BLOB) STRICT;
CREATE TABLE IF NOT EXISTS loop_out (number INTEGER PRIMARY KEY, payment BLOB UNIQUE, hash BLOB UNIQUE,
    is_open INTEGER, body BLOB, awaited TEXT DEFAULT '', has_left INTEGER DEFAULT 0, is_reported INTEGER DEFAULT 0)
    STRICT;
CREATE INDEX IF NOT EXISTS loop_out_unreported ON loop_out (number) WHERE NOT is_reported;
CREATE INDEX IF NOT EXISTS loop_out_open ON loop_out (number) WHERE is_open;
CREATE TABLE IF NOT EXISTS forward (number INTEGER PRIMARY KEY, id BLOB UNIQUE, msat INTEGER, body BLOB,
    is_reported INTEGER) STRICT;
CREATE INDEX IF NOT EXISTS forward_unreported ON forward (number) WHERE NOT is_reported;
CREATE TABLE IF NOT EXISTS forward_list (host BLOB PRIMARY KEY, count INTEGER, msat INTEGER, last BLOB) STRICT;
CREATE TABLE IF NOT EXISTS forward_status (only INTEGER PRIMARY KEY CHECK (only = 1), host BLOB, msat INTEGER,
    at_ms INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS movement (number INTEGER PRIMARY KEY, id BLOB UNIQUE, moved_ms INTEGER, msat INTEGER,
    body BLOB) STRICT;
CREATE TABLE IF NOT EXISTS movement_list (host BLOB PRIMARY KEY, cursor BLOB, read_ms INTEGER, height INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS channel_sum (at_ms INTEGER PRIMARY KEY, msat INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS receipt_list (host BLOB PRIMARY KEY, cursor BLOB) STRICT;
CREATE TABLE IF NOT EXISTS channel_account (channel BLOB PRIMARY KEY, body BLOB) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS channel_capacity (only INTEGER PRIMARY KEY CHECK (only = 1), sendable_msat INTEGER,
    receivable_msat INTEGER, at_ms INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS channel_totals (only INTEGER PRIMARY KEY CHECK (only = 1), body BLOB) STRICT;
CREATE TABLE IF NOT EXISTS channel_exit_terms (only INTEGER PRIMARY KEY CHECK (only = 1), body BLOB) STRICT;
CREATE TABLE IF NOT EXISTS side_record (since_ms INTEGER, height INTEGER, PRIMARY KEY (since_ms, height))
    STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS untold_booking (number INTEGER PRIMARY KEY, at_ms INTEGER, is_invoice INTEGER, id BLOB)
    STRICT;
"""
"""`moved_ms` is when money left or arrived, and `refused_ms` when a payment ended without an approval.

The host's account is not rebuilt from the record log. `side_record` lists the records that may yet be deleted, and
`untold_booking` the final results that the host has not been told of. `app_transaction` has each connection's
invoices and its newest payment of each hash, and `app_request` the recent requests to pay.
"""

UNAPPROVED_REQUESTS = """
SELECT token, requests, 0, 1 FROM channel_payment WHERE refused_ms > ?1 UNION ALL
SELECT token, 1, 0, 1 FROM channel_payment WHERE stage > 0 AND stage = 1 AND result IS NULL AND progress <> 'sending'
"""
"""A query like `UNSIGNED_REQUESTS`, for the requests that the nodes may count as failed, now or soon."""

_LIST_FOR_APP = "REPLACE INTO app_transaction SELECT ?, ?, token, ?, ?, 0 FROM app_token WHERE token = ?"

_UNLIST = "DELETE FROM movement WHERE id = ?"
"""A later record of a receipt or a payment, such as the client's own, replaces what was booked from a host's list."""

_AFTER_APPROVAL = frozenset({
    "payment-no-channel", "payment-no-capacity", "payment-peer-away", "payment-no-route", "payment-fee-cap",
    "payment-too-slow", "payment-rejected", "payment-timeout",
})  # fmt: skip
"""The host's reasons for a failure on the way to the payee."""


def index_channel_record(db: Connection, entry: Body, body: bytes, *, is_restored: bool) -> None:
    """Apply a record, and ignore one of another kind. With `is_restored`, an old result makes no event."""
    match entry:
        case ChannelOrderRecord():
            _index_order(db, entry, body)
        case ChannelRequestRecord():
            db.execute(
                "UPDATE channel_payment SET stage = 1, requests = requests + 1, request_id = ?, request = ?,"
                " progress = '', trouble = '', verdicts = NULL, is_reported = 0"
                " WHERE payment = ? AND request IS NULL",
                (entry.request_id, body, entry.payment),
            )
        case ChannelResultRecord() if entry.is_lapsed:
            db.execute(
                "UPDATE channel_payment SET request_id = NULL, request = NULL, progress = '', is_reported = 0,"
                " stage = (SELECT 2 * (stop IS NULL) FROM payment_record WHERE id = ?1)"
                " WHERE payment = ?1 AND request_id = ?2 AND result IS NULL",
                (entry.payment, entry.request_id),
            )
        case ChannelResultRecord():
            _index_result(db, entry, body, is_restored=is_restored)
        case ChannelAccountRecord():
            db.execute("REPLACE INTO channel_account VALUES (?, ?)", (entry.channel, body))
        case ForwardRecord():
            row = entry.id, entry.received_msat - entry.sent_msat, body, is_restored
            db.execute("INSERT OR IGNORE INTO forward VALUES (NULL, ?, ?, ?, ?)", row)
        case MovementRecord():
            listed = entry.id, entry.moved_ms, entry.change_msat, body
            db.execute(_UNLIST, (entry.id,))
            db.execute("INSERT INTO movement VALUES (NULL, ?, ?, ?, ?)", listed)
        case ChannelSumRecord():
            db.execute("DELETE FROM channel_sum WHERE at_ms >= ?", (entry.at_ms,))  # the clock was ahead then
            db.execute("INSERT INTO channel_sum VALUES (?, ?)", (entry.at_ms, entry.msat))
        case LoopOutRecord():
            _index_loop_out(db, entry, body, is_restored=is_restored)
        case InvoiceRecord():
            _index_invoice(db, entry, body)
        case InvoicePaidRecord():
            _index_paid_invoice(db, entry, body, is_restored=is_restored)
        case InvoiceCancelledRecord():
            _index_cancelled_invoice(db, entry, body, is_restored=is_restored)
        case _:
            pass


def note_stopped(db: Connection, payment_id: bytes, *, is_restored: bool) -> None:
    """Store that a payment was stopped. If it has a request, it stays open until that has provably ended."""
    db.execute(
        "UPDATE channel_payment SET stage = stage = 1, is_reported = ? AND stage <> 1 WHERE payment = ?",
        (is_restored, payment_id),
    )


def open_of_token(db: Connection, token: bytes) -> list[bytes]:
    """Return the ids of a token's payments that have not ended and are not paid."""
    query = "SELECT payment FROM channel_payment WHERE stage > 0 AND stage IN (1, 2) AND token = ? AND result IS NULL"
    return [payment_id for (payment_id,) in db.execute(query, (token,))]


def _index_order(db: Connection, entry: ChannelOrderRecord, body: bytes) -> None:
    row = db.execute(
        "SELECT number, body FROM payment_record p WHERE id = ? AND stop IS NULL"
        " AND NOT EXISTS (SELECT 1 FROM payment_attempt WHERE payment = p.id)",
        (entry.payment,),
    ).fetchone()
    if row is None:
        return
    record = decode(row[1], PaymentRecord)
    db.execute(_LIST_FOR_APP, (record.reference, 1, entry.payment, record.at_ms, entry.token))
    db.execute(
        "INSERT OR IGNORE INTO channel_payment (number, payment, token, stage, deadline_ms, body)"
        " VALUES (?, ?, ?, 2, ?, ?)",
        (row[0], entry.payment, entry.token, record.deadline_ms, body),
    )
    db.execute(
        "INSERT OR IGNORE INTO app_charge SELECT ?, token, ?, ?, NULL FROM app_token WHERE token = ?",
        (entry.payment, entry.amount_msat + entry.max_fee_msat, entry.at_ms, entry.token),
    )
    db.execute("UPDATE payment_record SET is_closed = 1, is_restored = 0 WHERE id = ?", (entry.payment,))


def _index_result(db: Connection, entry: ChannelResultRecord, body: bytes, *, is_restored: bool) -> None:
    has_ended, moved_ms = (
        entry.sent_msat is not None,
        entry.moved_ms if entry.preimage or entry.sent_msat else None,
    )
    refused_ms = None if moved_ms is not None or entry.code in _AFTER_APPROVAL else entry.at_ms
    changed = db.execute(
        "UPDATE channel_payment SET result = ?, stage = ?, moved_ms = coalesce(moved_ms, ?), trouble = '',"
        " refused_ms = ?, is_reported = ? WHERE payment = ? AND request_id = ?",
        (
            body,
            not has_ended,
            moved_ms,
            refused_ms,
            is_restored and has_ended,
            entry.payment,
            entry.request_id,
        ),
    )
    if has_ended and (entry.preimage or not entry.sent_msat):
        db.execute("INSERT INTO untold_booking VALUES (NULL, ?, 0, ?)", (entry.at_ms, entry.request_id))
    if changed.rowcount and entry.sent_msat:
        db.execute(
            "UPDATE app_charge SET msat = ?, ended_ms = coalesce(ended_ms, max(at_ms, ?)) WHERE payment = ?",
            (entry.sent_msat, entry.at_ms, entry.payment),
        )
    if changed.rowcount and entry.preimage:
        db.execute("UPDATE app_transaction SET is_paid = 1 WHERE payment = ?", (entry.payment,))
    if changed.rowcount and moved_ms is not None:
        db.execute(_UNLIST, (entry.request_id,))
        db.execute(
            "UPDATE payment_record SET is_paid = ? WHERE id = ?", (bool(entry.preimage), entry.payment)
        )


def _index_loop_out(db: Connection, entry: LoopOutRecord, body: bytes, *, is_restored: bool) -> None:
    db.execute(
        "INSERT INTO loop_out (payment, hash, is_open, body) VALUES (?1, ?2, ?3, ?4)"
        " ON CONFLICT (payment) DO UPDATE SET is_open = ?3, body = ?4, awaited = ''",
        (entry.payment, entry.offer.payment_hash, not entry.ended_ms, body),
    )
    if is_restored and entry.ended_ms:
        db.execute("UPDATE loop_out SET is_reported = 1 WHERE payment = ?", (entry.payment,))


def _index_invoice(db: Connection, entry: InvoiceRecord, body: bytes) -> None:
    db.execute(
        "INSERT INTO own_invoice (hash, key, expires_ms, body) VALUES (?1, ?2, ?3, ?4)"
        " ON CONFLICT (hash) DO UPDATE SET body = ?4 WHERE ?5",  # a second record only adds the lock
        (entry.payment_hash, entry.key, entry.expires_ms, body, entry.lock is not None),
    )
    if entry.invoice:
        db.execute(_LIST_FOR_APP, (entry.payment_hash, 0, None, entry.at_ms, entry.token))


def _index_paid_invoice(db: Connection, entry: InvoicePaidRecord, body: bytes, *, is_restored: bool) -> None:
    db.execute("UPDATE app_transaction SET is_paid = 1 WHERE hash = ? AND NOT is_sent", (entry.payment_hash,))
    db.execute(
        "UPDATE own_invoice SET paid = ?, moved_ms = ?, is_watched = 0, is_reported = ?"
        " WHERE hash = ? AND paid IS NULL",
        (body, entry.moved_ms, is_restored, entry.payment_hash),
    )
    db.execute(_UNLIST, (entry.payment_hash,))
    db.execute("INSERT INTO untold_booking VALUES (NULL, ?, 1, ?)", (entry.at_ms, entry.payment_hash))


def _index_cancelled_invoice(
    db: Connection, entry: InvoiceCancelledRecord, body: bytes, *, is_restored: bool
) -> None:
    db.execute("INSERT OR IGNORE INTO cancelled_invoice VALUES (?, ?)", (entry.payment_hash, body))
    db.execute(
        "UPDATE own_invoice SET is_reported = ? WHERE hash = ? AND paid IS NULL",
        (is_restored, entry.payment_hash),
    )
