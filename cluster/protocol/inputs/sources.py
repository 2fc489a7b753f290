"""Parses a source of invoices: an offer (BOLT 12), a Lightning address or an LNURL, bare or in a `bitcoin:` link."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from cluster.errors import Misbehaviour, UsageError
from cluster.protocol.inputs.destinations import parse_link, payee_name, read_destination
from cluster.protocol.inputs.lnurl import Lnurl, is_lnurl, read_lnurl
from curve import tagged_hash
from taproot import Invoice, Network
from taproot.lightning.invoices import NotProven, is_offer
from taproot.uri import PaymentLink, is_link, read_link

if TYPE_CHECKING:
    from taproot.lightning.offers import Offer

__all__ = ["Source", "linked_source", "names_source", "read_source"]


@dataclass(frozen=True, slots=True)
class Source:
    """Where to ask for an invoice. All spellings of one source have the same `id`.

    Attributes:
        name: the Lightning address, the host of an LNURL, or `offer:ID`.
        msat: the amount that the link or else the offer names, if any.
        script: the address of the link, if any.
    """

    id: bytes
    name: str
    lnurl: Lnurl | None = None
    offer: Offer | None = None
    msat: int | None = None
    script: bytes = b""
    text: str = field(default="", repr=False, compare=False)

    def check_fetched(self, invoice: Invoice, msat: int | None) -> None:
        """Raise Misbehaviour unless the first device's invoice has this offer and amount. None proves an address."""
        if invoice.offer_id != (self.id if self.offer else b"") or (msat and msat != invoice.amount_msat):
            raise Misbehaviour(
                "the first device sent an invoice for another payee or amount than you entered; it may be compromised",
                code="draft-mismatch",
            )


def names_source(text: str, *, skips_address: bool = False) -> bool:
    """Return True for a source, valid or not, or a link with one and neither an invoice nor an address to pay."""
    if not is_link(text):
        return _is_bare(text)
    with suppress(ValueError):
        link = read_link(text)
        has_invoice = link.invoice and not _is_bare(link.invoice)
        return bool(_source_in(link)) and not has_invoice and (skips_address or not link.addresses)
    return False


def read_source(text: str, network: Network) -> Source:
    """Parse a source, or raise UsageError. An expired offer passes, since it may have been paid in time."""
    if not is_link(text):
        return replace(_read_bare(text, network), text=text)
    link = parse_link(text, "the payment link")
    source = _read_bare(_source_in(link), network)
    script = read_destination(text, network, "the payment link").script if link.addresses else b""
    return replace(source, msat=1000 * link.sats if link.sats else source.msat, script=script, text=text)


def linked_source(text: str, network: Network) -> Source | None:
    """Return the valid source that a link offers, or None."""
    with suppress(UsageError):
        return read_source(text, network) if is_link(text) else None
    return None


def _source_in(link: PaymentLink) -> str:
    return link.offer or (link.invoice if _is_bare(link.invoice) else "")


def _is_bare(text: str) -> bool:
    return is_offer(text) or is_lnurl(text)


def _read_bare(text: str, network: Network) -> Source:
    if is_lnurl(text):
        lnurl = read_lnurl(text)
        if (
            payee_name(lnurl.shown) != lnurl.shown
        ):  # a name that is cut would hide its domain from the approvers
            raise UsageError("this address is too long to store; ask for an invoice", code="invalid-lnurl")
        return Source(tagged_hash("assent/payment/lnurl", lnurl.text.encode()), lnurl.shown, lnurl)
    from taproot.lightning.offers import read_offer  # imported late: few payees are offers

    try:
        offer = read_offer(text, network)
    except NotProven as error:
        raise UsageError(str(error), code="unusable-offer") from None
    return Source(offer.offer_id, f"offer:{offer.offer_id.hex()}", None, offer, offer.price_msat or None)
