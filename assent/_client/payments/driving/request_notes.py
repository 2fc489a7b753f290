"""Words what a request tells the approvers about a payment's purpose, origin and payees."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

from msgspec.structs import replace

from assent._client.payment_state.database.payee_texts import texts_of
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.spending.payee_facts import MAX_CLAIM_CHARS, ClaimedName
from cluster.protocol.records.client.payments import Origin, PaymentRecord
from cluster.protocol.requests.subject import names_fit

__all__ = ["fitted_names", "note_text", "origin_name"]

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


def fitted_names(names: Sequence[ClaimedName], psbt: bytes) -> tuple[ClaimedName, ...]:
    """Return the names for a request. Only if they and the PSBT exceed 512 KiB are the longest ones shortened."""

    def cut_to(length: int) -> tuple[ClaimedName, ...]:
        return tuple(
            it if len(it.name) <= length else replace(it, name=f"{it.name[: length - 1]}…") for it in names
        )

    if names_fit(names, psbt):
        return tuple(names)
    lengths = range(1, MAX_CLAIM_CHARS + 1)
    longest = bisect_right(lengths, False, key=lambda length: not names_fit(cut_to(length), psbt))
    return cut_to(longest) if longest else ()
