"""The index of the spends that a client has missed, and of its open payments that those may have paid."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from sqlite3 import Connection

from assent._client.payment_state.rules.model import SWEEPING, is_move
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.own import MissedSpend, PaymentReleased
from cluster.protocol.records.client.payments import (
    Origin,
    PaymentKind,
    PaymentRecord,
    StopReason,
    StopRecord,
)

__all__ = [
    "DOUBT_TABLES",
    "NOT_DOUBTED",
    "Outputs",
    "called_paid",
    "can_pay_twice",
    "doubt_open_payments",
    "doubted_ids",
    "index_missed",
    "index_released",
    "is_called_paid",
    "is_missed",
    "missed_spends",
    "open_bills",
    "owed_outputs",
    "pays_any",
    "stopped_bills",
]

Outputs = tuple[tuple[bytes, int], ...]
"""The script and the amount of each output that is not change."""

DOUBT_TABLES = """
CREATE TABLE IF NOT EXISTS payment_doubt (payment BLOB PRIMARY KEY) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS missed_spend (txid BLOB UNIQUE, body BLOB) STRICT;
CREATE TABLE IF NOT EXISTS asked_in (only INTEGER PRIMARY KEY CHECK (only = 1), run TEXT) STRICT;
"""
"""`asked_in` names the run of the wallet service in which missed requests were asked for, and is in no record."""

NOT_DOUBTED = "payment NOT IN (SELECT payment FROM payment_doubt)"
"""The SQL condition that keeps held payments out of a queue."""

_OPEN = """
SELECT body FROM payment_record WHERE stop IS NULL AND id IN (
    SELECT id FROM payment_record WHERE NOT is_closed UNION SELECT payment FROM payment_queue WHERE stage > 1
    UNION SELECT payment FROM channel_payment WHERE stage > 0)
"""


def open_bills(book: WalletDb) -> list[PaymentRecord]:
    """Return the payments that a hold can concern. A batch stands for its members."""
    return _bills(body for (body,) in book.rows(_OPEN))


def stopped_bills(book: WalletDb) -> list[PaymentRecord]:
    """Return the stopped payments that nothing replaces, and whose result no sync has recorded as final."""
    query = "SELECT body FROM payment_record WHERE NOT is_closed AND stop IS NOT NULL AND NOT is_replaced"
    return _bills(body for (body,) in book.rows(query))


def _bills(bodies: Iterable[bytes]) -> list[PaymentRecord]:
    return [record for body in bodies if can_pay_twice(record := decode(body, PaymentRecord))]


def can_pay_twice(record: PaymentRecord) -> bool:
    """Return False for what pays the owner: a rescue, refund, consolidation, channel's funding or part of a move."""
    is_funding = record.kind is PaymentKind.PAY and record.reference not in (b"", record.id)
    is_bill = record.kind in (PaymentKind.PAY, PaymentKind.SWEEP, PaymentKind.INVOICE)
    return is_bill and not (is_funding or is_move(record) or record.origin is Origin.CHAIN)


def owed_outputs(record: PaymentRecord, outputs: Outputs) -> Counter[tuple[bytes, int]]:
    """Return the outputs that pay a payment. A sweep has no amount of its own, and takes that in `outputs`."""
    amounts = dict(outputs) if record.kind in SWEEPING else {}
    return Counter((output.script, amounts.get(output.script, output.sats)) for output in record.outputs)


def pays_any(outputs: Outputs, record: PaymentRecord) -> bool:
    """Return True if `outputs` give at least one of a payment's payees its amount."""
    return not owed_outputs(record, outputs).keys().isdisjoint(outputs)


def called_paid(payment_id: bytes, now_ms: int) -> StopRecord:
    """Return the stop of a held invoice that its owner calls paid, although no listed spend shows that."""
    detail = "its owner says that a later copy of this client has paid it"
    return StopRecord(now_ms, payment_id, b"", StopReason.DUPLICATE, detail)


def is_called_paid(stop: StopRecord) -> bool:
    """Return True for a stop from `called_paid`. No other duplicate has a detail."""
    return stop.reason is StopReason.DUPLICATE and bool(stop.detail)


def doubt_open_payments(db: Connection) -> None:
    """Hold all payments that are open at this point of the log."""
    _doubt(db, [record.id for record in _bills(body for (body,) in db.execute(_OPEN))])


def index_missed(db: Connection, entry: MissedSpend, body: bytes) -> None:
    """Store a missed spend, and hold the payments that it names."""
    db.execute("INSERT OR IGNORE INTO missed_spend VALUES (?, ?)", (entry.txid, body))
    _doubt(db, entry.payments)


def index_released(db: Connection, entry: PaymentReleased) -> None:
    """End a payment's hold. The imported payment that has paid it goes, since the next records take its spend."""
    db.execute("DELETE FROM payment_doubt WHERE payment = ?", (entry.payment,))
    db.execute("DELETE FROM payment_record WHERE id = ?", (entry.imported,))
    db.execute("DELETE FROM payment_attempt WHERE payment = ?", (entry.imported,))
    if entry.imported:  # an attempt of its own opens it again, and a member of a batch stays closed
        db.execute("UPDATE payment_record SET is_closed = 1 WHERE id = ?", (entry.payment,))


def _doubt(db: Connection, payment_ids: Iterable[bytes]) -> None:
    db.executemany("INSERT OR IGNORE INTO payment_doubt VALUES (?)", zip(payment_ids))


def doubted_ids(book: WalletDb) -> list[bytes]:
    """Return the ids of the payments that were held and not released, oldest first. A block may have decided some."""
    query = (
        "SELECT id FROM payment_doubt CROSS JOIN payment_record ON id = payment"
        " WHERE settled IS NULL ORDER BY number"
    )
    return [payment_id for (payment_id,) in book.rows(query)]


def is_missed(book: WalletDb, txid: bytes) -> bool:
    """Return True if this transaction is already recorded as missed."""
    return bool(book.rows("SELECT 1 FROM missed_spend WHERE txid = ?", txid))


def missed_spends(book: WalletDb) -> list[MissedSpend]:
    """Return all missed spends, in the order in which they were noticed."""
    return [
        decode(body, MissedSpend) for (body,) in book.rows("SELECT body FROM missed_spend ORDER BY rowid")
    ]
