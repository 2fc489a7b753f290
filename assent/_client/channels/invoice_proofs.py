"""Checks the host's news that an invoice is paid."""

from __future__ import annotations

from cluster.features.channels.protocol.clients.payments import InvoiceNews
from cluster.protocol.records.client.payments import InvoicePaidRecord, InvoiceRecord
from lightning.preimages import hash_of

__all__ = ["LATE_MS", "paid_record", "proves_payment", "received_msat"]

LATE_MS = 2 * 86_400_000
"""How long after its expiry an invoice can be settled. HTLCs that came in time may wait 144 blocks for the members."""


def proves_payment(item: InvoiceNews) -> bool:
    """Return True if the news has the preimage."""
    return item.preimage is not None and hash_of(item.preimage) == item.payment_hash


def paid_record(item: InvoiceNews, invoice: InvoiceRecord, now_ms: int) -> InvoicePaidRecord | None:
    """Return the record of a payment, or None unless the news has its preimage."""
    if item.preimage is None or not proves_payment(item):
        return None
    msat = received_msat(invoice.amount_msat, item.received_msat)
    is_too_late = item.paid_at_ms > invoice.expires_ms + LATE_MS
    paid_ms = invoice.expires_ms if is_too_late else max(item.paid_at_ms, invoice.at_ms)
    return InvoicePaidRecord(
        now_ms, item.payment_hash, item.preimage, msat, paid_ms if paid_ms < now_ms else None
    )


def received_msat(amount_msat: int, claimed_msat: int) -> int:
    """Bound the host's account of what arrived for an invoice. BOLT 4 lets a payee take up to twice the amount."""
    return max(amount_msat, min(claimed_msat, 2 * amount_msat))
