"""Summarise any invoice or offer that a user pastes, without asking anybody."""

from __future__ import annotations

import time

from msgspec import Struct

from assent._client.lightning.invoices import InvoiceInfo
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import parse_invoice, parse_link
from cluster.protocol.inputs.lnurl import is_lnurl
from taproot import Network
from taproot.lightning.bolt11 import unwrapped
from taproot.lightning.invoices import NotProven, is_offer, read_invoice
from taproot.lightning.offers import Offer, read_offer
from taproot.uri import is_link

__all__ = ["OfferInfo", "decode"]


class OfferInfo(Struct, frozen=True):
    """The contents of an offer. `words` and `issuer` are unverified. One of `signers` signs each invoice."""

    payee: str
    amount_msat: int | None
    currency: str | None
    currency_amount: int | None
    foreign_price: str | None
    max_quantity: int | None
    networks: list[str]
    words: str
    issuer: str
    signers: list[str]
    expires: int | None
    expired: bool

    @classmethod
    def of(cls, offer: Offer, link_sats: int | None = None) -> OfferInfo:
        """Summarise a parsed offer. Without a price, its amount is that of its link."""
        return cls(
            payee=f"offer:{offer.offer_id.hex()}",
            amount_msat=offer.price_msat or 1000 * (link_sats or 0) or None,
            currency=offer.currency or None,
            currency_amount=offer.price if offer.currency else None,
            foreign_price=offer.foreign_price or None,
            max_quantity=offer.max_quantity,
            networks=[network.value for network in offer.networks],
            words=offer.words,
            issuer=offer.issuer,
            signers=[key.hex() for key in offer.signers],
            expires=offer.expires_s,
            expired=offer.expires_s is not None and offer.expires_s < int(time.time()),
        )


def decode(text: str, network: Network | None) -> InvoiceInfo | OfferInfo:
    """Summarise an invoice or an offer; of a link with both, the invoice. Raise UsageError if it is invalid."""
    link_sats = None
    if is_link(text):
        link = parse_link(text, "the payment link")
        if is_offer(linked := link.invoice or link.offer) or is_lnurl(linked):
            text, link_sats = linked, link.sats
    if not is_link(text) and is_lnurl(text):
        raise UsageError(
            "a Lightning address or LNURL has no terms until its server is asked; "
            "`assent pay` with --dry-run asks, and pays nothing",
            code="invalid-invoice",
        )
    try:
        if is_offer(text):
            return OfferInfo.of(read_offer(text, network), link_sats)
        read = read_invoice if unwrapped(text)[:4].lower() == "lni1" else parse_invoice
        return InvoiceInfo.of(read(text, network))
    except NotProven as error:
        if is_offer(text):
            raise UsageError(str(error), code="unusable-offer") from None
        raise UsageError(str(error), code="invalid-invoice") from None
