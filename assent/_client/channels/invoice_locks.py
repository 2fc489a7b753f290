"""Keeps the locked preimage of each invoice, so that a host without records can serve the unpaid ones again.

A lock is public and proves itself, so a plain file is enough. Without it an invoice only has to be made again.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from assent._client.payment_state.ledger import Ledger
from cluster.features.channels.protocol.payments import MAX_BATCH, News, OldInvoice, RestoreInvoices
from frost.locks import LOCK_SIZE
from lightning.preimages import InvoiceLock

__all__ = ["delete_locks", "forgotten_invoices", "keep_locks"]

_UNKNOWN = "invoice-unknown"
_ITEM_BYTES = 32 + LOCK_SIZE


def keep_locks(ledger: Ledger, locks: Iterable[InvoiceLock]) -> None:
    """Append the locks of new invoices to the wallet's file."""
    with suppress(OSError), open(_file(ledger), "ab", opener=partial(os.open, mode=0o600)) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        padding = bytes(-file.seek(0, os.SEEK_END) % _ITEM_BYTES)  # after a torn write
        file.write(padding + b"".join(each.payment_hash + each.lock for each in locks))


def delete_locks(ledger: Ledger, before_ms: int) -> None:
    """Delete the locks of the ended invoices that expired before a time, once they fill a quarter of the file."""

    def is_over(item: bytes) -> bool:
        query = "SELECT 1 FROM own_invoice WHERE hash = ? AND expires_ms < ? AND NOT is_watched"
        return bool(ledger.book.rows(query, item[:32], before_ms))

    with suppress(OSError), _file(ledger).open("rb") as old, _file(ledger).open("r+b") as new:
        fcntl.flock(new, fcntl.LOCK_EX)
        quarter = os.fstat(old.fileno()).st_size // _ITEM_BYTES // 4
        if is_over(os.pread(old.fileno(), 32, quarter * _ITEM_BYTES)):
            # Locks only move towards the start, and the last copy counts, so a killed process loses none.
            new.writelines(item for item in iter(partial(old.read, _ITEM_BYTES), b"") if not is_over(item))
            new.truncate()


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
    data, old = b"", []
    with suppress(OSError):
        data = _file(ledger).read_bytes() if records else b""
    for record in (record for record in records if record.invoice):
        start = data.rfind(record.payment_hash) + 32
        if start >= 32 and len(lock := data[start : start + LOCK_SIZE]) == LOCK_SIZE:
            old.append(OldInvoice(InvoiceLock(record.payment_hash, record.amount_msat, lock), record.invoice))
    return RestoreInvoices(tuple(old[:MAX_BATCH])) if old else None


def _file(ledger: Ledger) -> Path:
    assert ledger.party is not None  # only a client with its keys makes invoices, or asks about them
    return ledger.party.datadir.path / f"invoice-locks-{ledger.wallet_id.hex()[:16]}"
