"""Indexes whom a wallet has paid, by address, by name and by how the address looks.

A payment counts once it was broadcast, unless it is stopped. One that a token or another device started, and that no
approver is known to have approved, only causes warnings, since a thief can cause those. Deposits never count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from sqlite3 import Connection

from assent._client.payment_state.database.unrecorded import verdicts_in
from assent._client.payment_state.rules.model import Payment
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.inputs.likeness import address_looks, name_looks
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.own import PayeeForgotten
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentRecord
from policy.profile.named_wallets import WALLET
from taproot import script_to_address

__all__ = ["PAID_REBUILT", "PAID_TABLES", "index_backlog", "index_forgotten", "index_queued_payments"]

PAID_TABLES = """
CREATE TABLE IF NOT EXISTS paid_payee (payee BLOB, counts INTEGER, number INTEGER, at_s INTEGER, sats INTEGER,
    name TEXT, looks TEXT, PRIMARY KEY (payee, counts, number)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS paid_by_payment ON paid_payee (number);
CREATE INDEX IF NOT EXISTS paid_by_name ON paid_payee (looks, counts, number) WHERE looks <> '';
CREATE TABLE IF NOT EXISTS paid_looks (looks TEXT, payee BLOB, PRIMARY KEY (looks, payee)) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS paid_times (payee BLOB PRIMARY KEY, times INTEGER) STRICT, WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS count_paid AFTER INSERT ON paid_payee WHEN NEW.counts
    BEGIN INSERT INTO paid_times VALUES (NEW.payee, 1) ON CONFLICT DO UPDATE SET times = times + 1; END;
CREATE TRIGGER IF NOT EXISTS uncount_paid AFTER DELETE ON paid_payee WHEN OLD.counts
    BEGIN UPDATE paid_times SET times = times - 1 WHERE payee = OLD.payee; END;
CREATE TABLE IF NOT EXISTS forgotten_payee (payee BLOB PRIMARY KEY, number INTEGER) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS paid_wallet (name TEXT, sats INTEGER, number INTEGER, payee BLOB, PRIMARY KEY (name, sats))
    STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS stale_payment AS SELECT id FROM payment_record;
CREATE INDEX IF NOT EXISTS stale_payment_by_id ON stale_payment (id);
CREATE TRIGGER IF NOT EXISTS note_payment AFTER INSERT ON payment_record
    BEGIN INSERT INTO stale_payment VALUES (NEW.id); END;
CREATE TRIGGER IF NOT EXISTS note_payment_result AFTER UPDATE OF stop, is_paid ON payment_record
    WHEN NEW.id NOT IN stale_payment BEGIN INSERT INTO stale_payment VALUES (NEW.id); END;
CREATE TRIGGER IF NOT EXISTS note_sent_attempt AFTER INSERT ON payment_attempt
    WHEN NEW.was_broadcast AND NEW.payment NOT IN stale_payment
    BEGIN INSERT INTO stale_payment VALUES (NEW.payment); END;
CREATE TRIGGER IF NOT EXISTS note_broadcast AFTER UPDATE OF was_broadcast ON payment_attempt
    WHEN NEW.was_broadcast <> OLD.was_broadcast AND NEW.payment NOT IN stale_payment
    BEGIN INSERT INTO stale_payment VALUES (NEW.payment); END;
"""
"""`stale_payment` queues the payments that the other tables lack. A payee is forgotten up to the payment `number`."""

PAID_REBUILT = ("paid_payee", "paid_looks", "paid_times", "forgotten_payee", "paid_wallet", "stale_payment")

_QUEUED = """
SELECT s.rowid, number, body, stop IS NULL, is_paid FROM stale_payment s CROSS JOIN payment_record USING (id) LIMIT ?
"""

_IS_LONG = """
SELECT 1 WHERE (SELECT max(rowid) FROM stale_payment) - (SELECT min(rowid) FROM stale_payment) >= ?
"""

_WALLET_PAID = """
INSERT INTO paid_wallet VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET number = ?3, payee = ?4 WHERE number < ?3
"""

_AT_ONCE = 500


def index_queued_payments(book: WalletDb) -> None:
    """Bring the tables up to date. Call this outside `reading`."""
    while book.rows(_QUEUED, 1):
        with book.writing() as db:
            _index_some(db, book)


def index_backlog(db: Connection, book: WalletDb) -> None:
    """Index some payments if many are queued, so that no draft has to index the work of months."""
    if db.execute(_IS_LONG, (_AT_ONCE,)).fetchone():
        _index_some(db, book)


def index_forgotten(db: Connection, entry: PayeeForgotten) -> None:
    """Apply a record of the log."""
    db.execute(
        "REPLACE INTO forgotten_payee SELECT ?, coalesce(max(number), 0) FROM payment_record", (entry.script,)
    )
    db.execute("DELETE FROM paid_payee WHERE payee = ?", (entry.script,))


def _index_some(db: Connection, book: WalletDb) -> None:
    for row_id, number, body, is_wanted, is_paid in db.execute(_QUEUED, (_AT_ONCE,)).fetchall():
        db.execute("DELETE FROM stale_payment WHERE rowid = ?", (row_id,))
        db.execute("DELETE FROM paid_payee WHERE number = ?", (number,))
        record = decode(body, PaymentRecord)
        if record.kind not in (PaymentKind.PAY, PaymentKind.SWEEP) or Payment(record).is_funding:
            continue
        is_keyless = record.origin is Origin.TERMINAL and not record.key  # a key finds its payment itself
        for output in record.outputs if is_keyless else ():
            if output.name.startswith(WALLET):
                db.execute(_WALLET_PAID, (output.name, output.sats, number, output.script))
        # A member of a batch has no attempts, so only the batch counts.
        query = "SELECT verdicts FROM payment_attempt WHERE payment = ? AND (was_broadcast OR ?)"
        sent = [verdicts for (verdicts,) in db.execute(query, (record.id, is_paid))]
        if sent and (is_wanted or is_paid):
            _index_sent(db, book, record, number, counts=_was_asked(record, sent))


def _was_asked(record: PaymentRecord, sent: Sequence[bytes | None]) -> bool:
    answers = (said for verdicts in sent for said in verdicts_in(verdicts))
    is_by_owner = record.origin is Origin.TERMINAL
    return is_by_owner or any(said.approver and said.decision == "approve" for said in answers)


def _index_sent(db: Connection, book: WalletDb, record: PaymentRecord, number: int, *, counts: bool) -> None:
    totals, names = Counter[bytes](), dict[bytes, str]()
    for output in record.outputs:
        totals[output.script] += output.sats
        names[output.script] = names.get(output.script) or output.name
    for payee, name in names.items():
        if db.execute(
            "SELECT 1 FROM forgotten_payee WHERE payee = ? AND number >= ?", (payee, number)
        ).fetchone():
            continue
        # Each payment to one of our wallets has another address.
        looks = "" if name.startswith(WALLET) else name_looks(name)
        row = payee, counts, number, record.at_ms // 1000, totals[payee], name, looks
        db.execute("INSERT INTO paid_payee VALUES (?, ?, ?, ?, ?, ?, ?)", row)
        parts = address_looks(script_to_address(payee, book.wallet.network) or "")
        db.executemany("INSERT OR IGNORE INTO paid_looks VALUES (?, ?)", [(part, payee) for part in parts])
