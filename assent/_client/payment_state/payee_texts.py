"""Stores what the server of a Lightning address or an LNURL says about an invoice (LUD-06, LUD-09)."""

from __future__ import annotations

from sqlite3 import Connection

from msgspec import Struct

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.payments import PayeeTextsRecord, PaymentKind, PaymentRecord

__all__ = ["TEXTS_TABLE", "PayeeTexts", "index_texts", "texts_of"]

TEXTS_TABLE = """
CREATE TABLE IF NOT EXISTS payee_texts (hash BLOB PRIMARY KEY, description TEXT, message TEXT, url TEXT) STRICT;
"""
"""The key is the payment hash, so that a retry which is given only the invoice still has what it buys."""


class PayeeTexts(Struct, frozen=True):
    """What the server of a Lightning address or an LNURL sent with its invoice. All of it is unverified text.

    Attributes:
        description: what the payment is for.
        message: what the payee tells whoever has paid, such as a code. It is empty until the invoice is paid.
        url: a link that goes with `message`, also empty until then. Assent never opens it.
    """

    description: str = ""
    message: str = ""
    url: str = ""

    def shown(self, *, is_paid: bool) -> PayeeTexts:
        """Return the texts that may be shown."""
        return self if is_paid else PayeeTexts(self.description)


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
