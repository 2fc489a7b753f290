"""Checks the host's news that an invoice is paid."""

from __future__ import annotations

from cluster.features.channels.protocol.payments import InvoiceNews
from cluster.protocol.records.payments import InvoicePaidRecord
from lightning.preimages import hash_of

__all__ = ["paid_record", "proves_payment"]


def proves_payment(item: InvoiceNews) -> bool:
    """Return True if the news has the preimage."""
    return item.preimage is not None and hash_of(item.preimage) == item.payment_hash


def paid_record(item: InvoiceNews, amount_msat: int, now_ms: int) -> InvoicePaidRecord | None:
    """Return the record of a payment, or None unless the news has its preimage."""
    if item.preimage is None or not proves_payment(item):
        return None
    # BOLT 4 lets a payee take up to twice the amount.
    received_msat = max(amount_msat, min(item.received_msat, 2 * amount_msat))
    return InvoicePaidRecord(now_ms, item.payment_hash, item.preimage, received_msat)
