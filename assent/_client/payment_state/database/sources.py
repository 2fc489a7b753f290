"""Tells which payments were for an offer, a Lightning address or an LNURL."""

from __future__ import annotations

from collections.abc import Iterator
from sqlite3 import Connection
from typing import NamedTuple

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import PaymentKind, PaymentRecord

__all__ = [
    "SOURCE_TABLE",
    "SourceBill",
    "index_source",
    "paying_source",
    "source_name",
    "source_of",
    "was_payee_name",
]

SOURCE_TABLE = """
CREATE TABLE IF NOT EXISTS payment_source (source BLOB, msat INTEGER, number INTEGER, script BLOB, is_fetched INTEGER,
    PRIMARY KEY (source, msat, number)) STRICT, WITHOUT ROWID;
"""

_PAYING = """
SELECT number, id FROM payment_source CROSS JOIN payment_record USING (number)
WHERE source = ?1 AND msat = ?2 AND (?3 = x'' OR script IN (x'', ?3)) AND (?4 OR is_fetched) AND number < ?5
ORDER BY number DESC LIMIT 1
"""


class SourceBill(NamedTuple):
    """An amount that is owed to a source of invoices.

    Attributes:
        msat: 0 until a server has named the amount, which `is_payees_amount` then remembers.
        script: the address of the link that named the source, if any. Links with two addresses are two bills.
        name: the source's name, or "" if no invoice is fetched because another part of its link is paid.
    """

    id: bytes
    msat: int
    script: bytes = b""
    is_payees_amount: bool = False
    name: str = ""

    def means(self, stored: SourceBill | None) -> bool:
        """Return True if an order for this bill may have the key of a payment for `stored`."""
        if stored is None or stored.id != self.id or not (self.name or stored.name):
            return False
        return self.msat in (0, stored.msat) and len({self.script, stored.script} - {b""}) < 2


def source_of(record: PaymentRecord) -> SourceBill | None:
    """Return the source of a payment or of its link, or None."""
    if (stored := record.source) is None:
        return None
    return SourceBill(*stored, record.outputs[0].name if record.kind is PaymentKind.INVOICE else "")


def source_name(record: PaymentRecord) -> str | None:
    """Return the name of the source from which a payment's invoice was fetched, or None."""
    return None if (source := source_of(record)) is None else source.name or None


def index_source(db: Connection, record: PaymentRecord) -> None:
    """Apply a record of the log, which `payment_record` already has."""
    if (source := source_of(record)) is not None:
        insert = (
            "INSERT OR IGNORE INTO payment_source SELECT ?, ?, number, ?, ? FROM payment_record WHERE id = ?"
        )
        for msat in (source.msat, 0) if source.is_payees_amount else (source.msat,):
            db.execute(insert, (source.id, msat, source.script, bool(source.name), record.id))


def paying_source(book: WalletDb, bill: SourceBill) -> Iterator[bytes]:
    """Yield the ids of the payments that are equal to a bill, newest first."""
    below = 2**62
    while rows := book.rows(_PAYING, bill.id, bill.msat, bill.script, bool(bill.name), below):
        [(below, payment_id)] = rows
        yield payment_id


def was_payee_name(book: WalletDb, name: str, source_id: bytes) -> bool:
    """Return True if a payment that was not for this source has a payee of this name. This reads every payment."""
    query = "SELECT body FROM payment_record WHERE instr(body, ?) AND NOT instr(body, ?)"
    records = (decode(body, PaymentRecord) for (body,) in book.rows(query, name.encode(), source_id))
    return any(output.name == name for record in records for output in record.outputs)
