"""Moves the locks of payable invoices from the file `invoice-locks-ID` into the record log."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from msgspec.structs import replace

from assent._client.payment_state.ledger import Ledger
from cluster.protocol.records.client.payments import InvoiceRecord
from frost.locks import LOCK_SIZE

__all__ = ["record_locks"]

_HASH_BYTES = 32


def record_locks(ledger: Ledger, file: Path) -> None:
    """Record each payable invoice again with its lock, and delete the file. Hold the client's lock."""
    records: dict[bytes, InvoiceRecord] = {}
    with file.open("rb") as items:
        for item in iter(partial(items.read, _HASH_BYTES + LOCK_SIZE), b""):
            stored = ledger.index.invoices.with_hash(item[:_HASH_BYTES])
            lock = item[_HASH_BYTES:]
            if stored is None or stored.has_ended or len(lock) != LOCK_SIZE:
                continue
            record = stored.record
            if record.invoice and record.expires_ms > ledger.now_ms() and not record.lock:
                records[record.payment_hash] = replace(record, lock=lock)
    if records:
        ledger.append(list(records.values()))
    file.unlink()
