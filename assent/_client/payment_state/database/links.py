"""The table of a wallet database that tells which payments were for a link with both an address and an invoice."""

from __future__ import annotations

from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import PaymentLinkRecord, PaymentOutput

__all__ = ["LINK_TABLE", "index_link", "linked_hashes", "paying_address", "paying_hash"]

LINK_TABLE = """
CREATE TABLE IF NOT EXISTS payment_link (payment BLOB, hash BLOB, script BLOB, sats INTEGER,
    PRIMARY KEY (payment, hash)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS link_by_hash ON payment_link (hash);
CREATE INDEX IF NOT EXISTS link_by_address ON payment_link (script, sats);
"""

_PAYING = (
    "SELECT id FROM payment_link CROSS JOIN payment_record ON id = payment WHERE {} ORDER BY number DESC"
)


def index_link(db: Connection, entry: PaymentLinkRecord) -> None:
    """Apply a record of the log."""
    row = entry.payment, entry.payment_hash, entry.script, entry.sats
    db.execute("INSERT OR IGNORE INTO payment_link VALUES (?, ?, ?, ?)", row)


def linked_hashes(book: WalletDb, payment_id: bytes) -> list[bytes]:
    """Return the payment hashes of a payment's links."""
    return [row[0] for row in book.rows("SELECT hash FROM payment_link WHERE payment = ?", payment_id)]


def paying_hash(book: WalletDb, payment_hash: bytes) -> list[bytes]:
    """Return the ids of the payments for a link with this invoice, newest first."""
    return [row[0] for row in book.rows(_PAYING.format("hash = ?"), payment_hash)]


def paying_address(book: WalletDb, output: PaymentOutput) -> list[bytes]:
    """Return the ids of the payments for a link with this address and amount, newest first."""
    return [
        row[0] for row in book.rows(_PAYING.format("script = ? AND sats = ?"), output.script, output.sats)
    ]
