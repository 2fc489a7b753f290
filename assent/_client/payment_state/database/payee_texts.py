"""Stores what the server of a Lightning address or an LNURL says about an invoice (LUD-06, LUD-09)."""

from __future__ import annotations

from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import PayeeTextsRecord, PaymentKind, PaymentRecord
from cluster.protocol.requests.service.payment_results import PayeeTexts

__all__ = ["TEXTS_TABLE", "index_texts", "texts_of"]

TEXTS_TABLE = """
CREATE TABLE IF NOT EXISTS payee_texts (hash BLOB PRIMARY KEY, description TEXT, message TEXT, url TEXT) STRICT;
"""
"""The key is the payment hash, so that a retry which is given only the invoice still has what it buys."""


def index_texts(db: Connection, entry: PayeeTextsRecord) -> None:
    """Apply a record of the log."""
    row = entry.payment_hash, entry.description, entry.message, entry.url
    db.execute("REPLACE INTO payee_texts VALUES (?, ?, ?, ?)", row)


def texts_of(book: WalletDb, record: PaymentRecord) -> PayeeTexts | None:
    """Return all texts that came with a payment's invoice, or None."""
    if record.kind is not PaymentKind.INVOICE:
        return None
    rows = book.rows("SELECT description, message, url FROM payee_texts WHERE hash = ?", record.reference)
    return PayeeTexts(*rows[0]) if rows else None
