"""Gives a host without records the locked preimages of the unpaid invoices, so that it can serve them again."""

from __future__ import annotations

from collections.abc import Sequence

from assent._client.payment_state.ledger import Ledger
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, News, OldInvoice, RestoreInvoices
from frost.locks import LOCK_SIZE
from lightning.preimages import InvoiceLock

__all__ = ["forgotten_invoices"]

_UNKNOWN = "invoice-unknown"


def forgotten_invoices(ledger: Ledger, arrived: Sequence[News]) -> RestoreInvoices | None:
    """Return the request that gives the host the payable invoices which it says it lacks, or None."""
    said = (item for news in arrived for item in news.invoices)
    unknown = dict.fromkeys(
        item.payment_hash for item in said if item.refused and item.refused.tag == _UNKNOWN
    )
    stored = filter(None, map(ledger.index.invoices.with_hash, unknown))
    records = [
        each.record for each in stored if not each.has_ended and each.record.expires_ms > ledger.now_ms()
    ]
    old = [
        OldInvoice(InvoiceLock(record.payment_hash, record.amount_msat, lock), record.invoice)
        for record in records
        if len(lock := record.lock or b"") == LOCK_SIZE
    ]
    return RestoreInvoices(tuple(old[:MAX_BATCH])) if old else None
