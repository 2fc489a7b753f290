"""Parse a Lightning invoice and summarise it."""

from __future__ import annotations

import time

from msgspec import Struct

from cluster.protocol.inputs.destinations import parse_invoice
from taproot import Invoice

__all__ = ["InvoiceInfo", "parse_invoice"]


class InvoiceInfo(Struct, frozen=True):
    """The contents of an invoice. `words` and `issuer` are unverified, and `expires` is a Unix time."""

    payee: str
    amount_sats: int | None
    network: str
    words: str
    expires: int
    expired: bool
    payment_hash: str
    signer: str = ""
    is_blinded: bool = False
    issuer: str = ""

    @classmethod
    def of(cls, invoice: Invoice) -> InvoiceInfo:
        """Summarise a parsed invoice."""
        return cls(
            payee=invoice.payee_name,
            amount_sats=invoice.amount_sats or None,
            network=invoice.network.value,
            words=invoice.words,
            expires=invoice.expires_s,
            expired=invoice.expires_s <= time.time(),
            payment_hash=invoice.payment_hash.hex(),
            signer=invoice.payee.hex(),
            is_blinded=invoice.is_blinded,
            issuer=invoice.issuer,
        )
