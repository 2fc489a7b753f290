"""Words what a request tells the approvers about a payment's purpose and origin. They can verify neither."""

from __future__ import annotations

from assent._client.payment_state.database.payee_texts import texts_of
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import Origin, PaymentRecord

__all__ = ["note_text", "origin_name"]

_MAX_DESCRIPTION_CHARS = 80


def note_text(book: WalletDb, record: PaymentRecord) -> str:
    """Return a payment's note, or else the description from an LNURL's server, of which the invoice has only a hash."""
    if record.note or (texts := texts_of(book, record)) is None or not texts.description:
        return record.note
    rest = "…" if len(texts.description) > _MAX_DESCRIPTION_CHARS else ""
    return f"the payee says: {texts.description[:_MAX_DESCRIPTION_CHARS]}{rest}"


def origin_name(record: PaymentRecord, *, is_app: bool = False) -> str:
    """Return the origin for a request's note, or "". A token may have a device's name, so its kind comes first."""
    if record.origin is Origin.TOKEN and record.device:
        return f"{'app' if is_app else 'token'} {record.device}"
    return record.device
