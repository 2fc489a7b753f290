"""Writes a client's payment records into tables of the wallet database, where they can be looked up quickly.

`scan_due` has a row from a takeover until the next sync. `clock_offset` and `deadline_shift` keep jumps of the clock
out of deadlines.
"""

from __future__ import annotations

import hashlib
from sqlite3 import Connection

from msgspec.structs import replace

from assent._client.payment_state.database import channel_tables, doubts, queue, tagged_spends
from assent._client.payment_state.database.address_keys import ADDRESS_KEY_TABLE, index_address_key
from assent._client.payment_state.database.intents import INTENT_TABLE, index_intent
from assent._client.payment_state.database.links import LINK_TABLE, index_link
from assent._client.payment_state.database.paid_payees import PAID_REBUILT, PAID_TABLES, index_forgotten
from assent._client.payment_state.database.payee_texts import TEXTS_TABLE, index_texts
from assent._client.payment_state.database.sources import SOURCE_TABLE, index_source
from assent._client.payment_state.database.unrecorded import Fact, index_fact
from assent._client.payment_state.rules.model import fingerprint
from cluster.io.walletdb.labels import index_label, mark_labels_unrecorded
from cluster.protocol.messages.codec import decode, encode, open_inner
from cluster.protocol.messages.kinds import Kind, Request
from cluster.protocol.records.client.own import LabelRecord, MissedSpend, PayeeForgotten, PaymentReleased
from cluster.protocol.records.client.payments import (
    CHANNEL_KINDS,
    FACT_KINDS,
    AddressKeyRecord,
    AnswersRecord,
    AppRequestRecord,
    AttemptRecord,
    ChannelOrderRecord,
    IntentRecord,
    PayeeTextsRecord,
    PaymentKind,
    PaymentLinkRecord,
    PaymentRecord,
    QueuedRecord,
    RenewedRecord,
    SettledRecord,
    StopReason,
    StopRecord,
    SwapProviderRecord,
    SwapTakenRecord,
)
from cluster.protocol.records.client.tokens import TOKEN_KINDS, TokenRecord, TokenRevokedRecord
from cluster.protocol.records.journal import (
    AddressRecord,
    ClosedRecord,
    FinalRecord,
    RequestRecord,
    UsedRecord,
)
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from cluster.protocol.records.tags import SpendShown
from taproot.lightning.swap_fields import may_have_swap

__all__ = ["INDEXED_KINDS", "TABLES", "clear", "index_other_payment", "index_record"]

_TABLES = """
CREATE TABLE IF NOT EXISTS payment_log (only INTEGER PRIMARY KEY CHECK (only = 1), height INTEGER, hash BLOB,
    revision INTEGER, next_address INTEGER, next_receive INTEGER, next_change INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS synced (only INTEGER PRIMARY KEY CHECK (only = 1), tip_s INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS scan_due (only INTEGER PRIMARY KEY CHECK (only = 1)) STRICT;
CREATE TABLE IF NOT EXISTS clock_offset (only INTEGER PRIMARY KEY CHECK (only = 1), run TEXT, offset_ms INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS deadline_shift (id BLOB PRIMARY KEY, ms INTEGER) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS stop_count (only INTEGER PRIMARY KEY CHECK (only = 1), stops INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS migrated (only INTEGER PRIMARY KEY CHECK (only = 1)) STRICT;
CREATE TABLE IF NOT EXISTS payment_record (number INTEGER PRIMARY KEY, id BLOB UNIQUE, key TEXT, fingerprint BLOB,
    replaces BLOB, body BLOB, stop BLOB, settled BLOB, is_paid INTEGER DEFAULT 0, is_closed INTEGER DEFAULT 0,
    is_restored INTEGER, is_replaced INTEGER DEFAULT 0) STRICT;
CREATE INDEX IF NOT EXISTS payment_by_key ON payment_record (key) WHERE key <> '';
CREATE INDEX IF NOT EXISTS payment_by_outputs ON payment_record (fingerprint, number);
CREATE INDEX IF NOT EXISTS payment_stopped ON payment_record (fingerprint, number)
    WHERE stop IS NOT NULL AND NOT is_replaced;
CREATE INDEX IF NOT EXISTS payment_with_stop ON payment_record (number) WHERE stop IS NOT NULL;
CREATE INDEX IF NOT EXISTS payment_by_replaced ON payment_record (replaces) WHERE replaces <> x'';
CREATE INDEX IF NOT EXISTS payment_unclosed ON payment_record (number) WHERE NOT is_closed;
CREATE INDEX IF NOT EXISTS payment_unpaid ON payment_record (number) WHERE NOT is_paid;
CREATE INDEX IF NOT EXISTS payment_restored ON payment_record (number) WHERE is_restored;
CREATE TABLE IF NOT EXISTS retry_elsewhere (payment BLOB PRIMARY KEY, retry BLOB) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS payment_attempt (number INTEGER PRIMARY KEY AUTOINCREMENT, txid BLOB UNIQUE,
    shown_txid TEXT, payment BLOB, psbt_hash BLOB, body BLOB, stop BLOB, raw BLOB, was_offered INTEGER,
    was_broadcast INTEGER, has_evidence INTEGER DEFAULT 0, checked TEXT DEFAULT '', verdicts BLOB,
    is_delayed INTEGER DEFAULT 0) STRICT;
CREATE INDEX IF NOT EXISTS attempt_by_payment ON payment_attempt (payment);
CREATE INDEX IF NOT EXISTS attempt_by_psbt ON payment_attempt (psbt_hash);
CREATE INDEX IF NOT EXISTS attempt_by_shown_txid ON payment_attempt (shown_txid);
CREATE TABLE IF NOT EXISTS payment_request (id BLOB PRIMARY KEY, psbt_hash BLOB, height INTEGER, expires_ms INTEGER,
    is_open INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS request_by_psbt ON payment_request (psbt_hash);
"""

_NEW_SPENDS = """
CREATE TABLE IF NOT EXISTS new_spend (txid BLOB PRIMARY KEY) STRICT, WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS note_new_spend AFTER INSERT ON spend
    BEGIN INSERT INTO new_spend SELECT NEW.by WHERE NOT EXISTS (SELECT 1 FROM new_spend WHERE txid = NEW.by); END;
"""
"""A queue of the transactions that spend the wallet's coins and have not been compared with the records yet."""

_SWAP_PSBTS = (
    "CREATE TABLE IF NOT EXISTS swap_psbt (height INTEGER PRIMARY KEY, psbt BLOB, is_own INTEGER) STRICT;"
)
"""A queue of the PSBTs whose swaps have not been compared with the stored ones yet."""

TABLES = (
    _TABLES
    + _NEW_SPENDS
    + _SWAP_PSBTS
    + ADDRESS_KEY_TABLE
    + LINK_TABLE
    + TEXTS_TABLE
    + PAID_TABLES
    + SOURCE_TABLE
    + INTENT_TABLE
    + doubts.DOUBT_TABLES
    + tagged_spends.TAG_TABLES
    + queue.QUEUE_TABLES
    + channel_tables.CHANNEL_TABLES
)
"""The SQL schema. Only broadcast evidence is not rebuilt from the record log; the driver fetches it."""

_REBUILT = (
    *PAID_REBUILT,
    *("channel_account", "side_record", "untold_booking", "receipt_list", "loop_out"),
    *("app_token", "app_charge", "app_transaction", "forward", "forward_list", "forward_status"),
    *("movement", "movement_list", "channel_sum", "tagged_spend", "shown_spend"),
    *("payment_log", "payment_record", "payment_attempt", "payment_request", "payment_source"),
    *("payment_queue", "batch_member", "payment_token", "unsigned_attempt", "address_key", "token_address"),
    *(
        "channel_payment",
        "own_invoice",
        "cancelled_invoice",
        "payment_link",
        "payee_texts",
        "payment_intent",
        "retry_elsewhere",
        "payment_doubt",
        "missed_spend",
    ),
)

_INSTRUCTED: tuple[tuple[str, str, type[AttemptRecord | QueuedRecord | ChannelOrderRecord]], ...] = (
    ("payment_attempt", "txid", AttemptRecord),
    ("payment_queue", "x''", QueuedRecord),
    ("channel_payment", "x''", ChannelOrderRecord),
)
"""Each table that holds instructions, with the SQL for a row's txid and the type of its body."""

_PAYMENT_KINDS = frozenset(
    {"payment", "payment-attempt", "payment-intent", "payment-stop", "final", "token-revoked"}
    | {"missed-spend", "payment-released"}
)
"""The kinds of record after which a payment that was planned earlier must be planned again."""

INDEXED_KINDS = _PAYMENT_KINDS | {
    *("payment-link", "payment-queued", "payment-renewed", "payment-settled", "request", "closed"),
    *("payment-texts", "address", "address-key", "label", "used", *TOKEN_KINDS, *CHANNEL_KINDS, *FACT_KINDS),
    *("spend-shown", "payee-forgotten"),
}


def clear(db: Connection) -> None:
    """Empty the tables, so that the record log is indexed from its start."""
    for table in _REBUILT:
        db.execute(f"DELETE FROM {table}")  # noqa: S608
    db.execute("DELETE FROM unrecorded_fact WHERE kind = ?", (int(Fact.ANSWERS),))
    mark_labels_unrecorded(db)
    db.execute("INSERT INTO payment_log VALUES (1, 0, zeroblob(32), 0, 0, 0, 0)")
    db.execute("INSERT OR IGNORE INTO new_spend SELECT by FROM spend")


def index_record(db: Connection, height: int, record: Record, *, is_restored: bool) -> None:
    """Apply the record at position `height` of the log. Raise ValueError if it is malformed.

    `is_restored` means that the tables are being rebuilt, so that any signed transaction may have been broadcast.
    """
    match entry := read(record):
        case PaymentRecord():
            _index_payment(db, entry, record.body, is_restored=is_restored)
        case AttemptRecord():
            _index_attempt(db, entry, record.body)
            _queue_swaps(db, height, entry.psbt, is_own=True)
        case IntentRecord():
            index_intent(db, entry, height)
        case StopRecord():
            _index_stop(db, entry, record.body, is_restored=is_restored)
        case SettledRecord():
            _index_settled(db, entry, record.body)
        case RequestRecord():
            _index_request(db, entry, height)
        case SpendShown():
            tagged_spends.index_shown(db, entry, record.body, height)
        case FinalRecord():
            _index_signature(db, entry, is_restored=is_restored)
        case ClosedRecord():
            db.execute("UPDATE payment_request SET is_open = 0 WHERE id = ?", (entry.request_id,))
        case AddressRecord():
            db.execute("UPDATE payment_log SET next_address = max(next_address, ?)", (entry.index + 1,))
        case _:
            _index_for_programs(db, entry, record.content, is_restored=is_restored)
    if record.side:
        db.execute("INSERT OR IGNORE INTO side_record VALUES (?, ?)", (entry.at_ms, height))
    if isinstance(entry, FinalRecord | UsedRecord):
        db.execute(
            "UPDATE payment_log SET next_receive = max(next_receive, ?), next_change = max(next_change, ?)",
            (entry.next_receive, entry.next_change),
        )
    if record.kind in _PAYMENT_KINDS:
        db.execute("UPDATE payment_log SET revision = ?", (height + 1,))


def index_other_payment(db: Connection, record: Record) -> None:
    """Note which payment of this wallet is retried by one of another wallet: by its id, or by paying its invoice."""
    entry = decode(record.body, PaymentRecord)
    insert = "INSERT OR IGNORE INTO retry_elsewhere SELECT id, ? FROM payment_record WHERE "
    if entry.replaces:
        db.execute(insert + "id = ?", (entry.id, entry.replaces))
    if entry.kind is PaymentKind.INVOICE:
        invoice = fingerprint(entry.kind, entry.outputs, entry.reference)
        db.execute(insert + "fingerprint = ? ORDER BY number DESC LIMIT 1", (entry.id, invoice))


def _index_for_programs(db: Connection, entry: Body, body: bytes, *, is_restored: bool) -> None:
    match entry:
        case QueuedRecord():
            queue.index_queued(db, entry, body)
        case RenewedRecord():
            _index_renewed(db, entry)
        case TokenRecord():
            queue.index_token(db, entry)
        case TokenRevokedRecord():
            for stop in queue.withdraw_revoked(db, entry):
                _index_stop(db, stop, encode(stop), is_restored=is_restored)
        case PaymentLinkRecord():
            index_link(db, entry)
        case PayeeTextsRecord():
            index_texts(db, entry)
        case MissedSpend():
            doubts.index_missed(db, entry, body)
            tagged_spends.note_missed(db, entry.txid, entry.payments)
        case PaymentReleased():
            doubts.index_released(db, entry)
        case AnswersRecord() | AppRequestRecord() | SwapProviderRecord() | SwapTakenRecord():
            index_fact(db, entry)
        case LabelRecord():
            index_label(db, entry)
        case PayeeForgotten():
            index_forgotten(db, entry)
        case AddressKeyRecord():
            index_address_key(db, entry)
        case _:
            channel_tables.index_channel_record(db, entry, body, is_restored=is_restored)


def _index_payment(db: Connection, entry: PaymentRecord, body: bytes, *, is_restored: bool) -> None:
    outputs = fingerprint(entry.kind, entry.outputs, entry.reference)
    db.execute(
        "INSERT OR IGNORE INTO payment_record (id, key, fingerprint, replaces, body, is_restored)"
        " VALUES (?, ?, ?, ?, ?, ?)",
        (entry.id, entry.key, outputs, entry.replaces, body, is_restored),
    )
    index_source(db, entry)
    if entry.replaces:
        db.execute("UPDATE payment_record SET is_replaced = 1 WHERE id = ?", (entry.replaces,))


def _index_settled(db: Connection, entry: SettledRecord, body: bytes) -> None:
    db.execute(
        "UPDATE payment_record SET settled = ?, is_paid = ?, is_closed = 1 WHERE id = ?",
        (body, bool(entry.txid), entry.payment),
    )
    queue.note_settled(db, entry.payment)
    if entry.txid:
        query = "UPDATE payment_record SET is_paid = 1 WHERE id IN (SELECT member FROM batch_member WHERE batch = ?)"
        db.execute(query, (entry.payment,))


def _index_attempt(db: Connection, entry: AttemptRecord, body: bytes) -> None:
    """Store an attempt. If its transaction was drafted before, the new record takes it over, with its signature."""
    earlier = db.execute("SELECT raw FROM payment_attempt WHERE txid = ?", (entry.txid,)).fetchone()
    raw, was_sent = entry.transaction or (earlier[0] if earlier else b""), bool(entry.transaction)
    db.execute(
        "REPLACE INTO payment_attempt (txid, shown_txid, payment, psbt_hash, body, raw, was_offered, was_broadcast)"
        " VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        (
            entry.txid,
            entry.txid[::-1].hex(),
            entry.payments[0],
            _hash(entry.psbt),
            body,
            raw,
            was_sent,
            was_sent,
        ),
    )
    db.execute("UPDATE payment_record SET is_closed = 0 WHERE id = ?", (entry.payments[0],))
    queue.note_drafted(db, entry)
    if raw:
        queue.note_signed(db, _hash(entry.psbt))


def _index_renewed(db: Connection, entry: RenewedRecord) -> None:
    """Replace an instruction. A record without one gets none, since that would release a held funding."""
    for table, txid, kind in _INSTRUCTED:
        query = f"SELECT number, body FROM {table} WHERE payment = ? AND {txid} = ?"  # noqa: S608
        for number, body in db.execute(query, (entry.payment, entry.txid)).fetchall():
            if (step := decode(body, kind)).instruction is not None:
                renewed = encode(replace(step, instruction=entry.instruction))
                db.execute(f"UPDATE {table} SET body = ? WHERE number = ?", (renewed, number))  # noqa: S608


def _index_stop(db: Connection, entry: StopRecord, body: bytes, *, is_restored: bool) -> None:
    db.execute("INSERT INTO stop_count VALUES (1, 1) ON CONFLICT DO UPDATE SET stops = stops + 1")
    if entry.txid:
        db.execute(
            "UPDATE payment_attempt SET stop = ? WHERE txid = ? AND payment = ? AND stop IS NULL",
            (body, entry.txid, entry.payment),
        )
        return
    db.execute(  # a stop is permanent, and only a cancellation or the owner's word that it is paid may follow it
        "UPDATE payment_record SET stop = ? WHERE id = ? AND (stop IS NULL OR ?)",
        (body, entry.payment, entry.reason is StopReason.CANCEL or doubts.is_called_paid(entry)),
    )
    queue.note_stopped(db, entry, body)
    channel_tables.note_stopped(db, entry.payment, is_restored=is_restored)


def _index_request(db: Connection, entry: RequestRecord, height: int) -> None:
    message = open_inner(entry.request, Kind.REQUEST)
    assert isinstance(message.body, Request)
    psbt_hash = _hash(message.body.psbt)
    db.execute(
        "INSERT OR IGNORE INTO payment_request VALUES (?, ?, ?, ?, 1)",
        (message.header.request_id, psbt_hash, height, message.header.expires_at_ms),
    )
    queue.note_requested(db, psbt_hash, entry.at_ms)
    if message.body.tags is not None:
        tagged_spends.index_tagged(db, message.body.tags.payments, psbt_hash, height)
    if not db.execute("SELECT 1 FROM payment_attempt WHERE psbt_hash = ?", (psbt_hash,)).fetchone():
        _queue_swaps(db, height, message.body.psbt, is_own=False)


def _queue_swaps(db: Connection, height: int, psbt: bytes, *, is_own: bool) -> None:
    if may_have_swap(psbt):
        db.execute("REPLACE INTO swap_psbt VALUES (?, ?, ?)", (height, psbt, is_own))


def _index_signature(db: Connection, entry: FinalRecord, *, is_restored: bool) -> None:
    db.execute("UPDATE payment_request SET is_open = 0 WHERE id = ?", (entry.request_id,))
    db.execute(
        "UPDATE payment_attempt SET raw = ?1, was_offered = ?2, was_broadcast = ?2"
        " WHERE raw = x'' AND psbt_hash = (SELECT psbt_hash FROM payment_request WHERE id = ?3)",
        (entry.transaction, is_restored, entry.request_id),
    )
    for (psbt_hash,) in db.execute("SELECT psbt_hash FROM payment_request WHERE id = ?", (entry.request_id,)):
        queue.note_signed(db, psbt_hash)


def _hash(psbt: bytes) -> bytes:
    return hashlib.sha256(psbt).digest()
