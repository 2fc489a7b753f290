"""Names the device or the program that started a payment, for the approvers."""

from __future__ import annotations

from cluster.protocol.records.payments import Origin, PaymentRecord

__all__ = ["origin_name"]


def origin_name(record: PaymentRecord, *, is_app: bool = False) -> str:
    """Return the origin for a request's note, or "". A token may have a device's name, so its kind comes first."""
    if record.origin is Origin.TOKEN and record.device:
        return f"{'app' if is_app else 'token'} {record.device}"
    return record.device
