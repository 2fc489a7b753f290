"""Writes the request for an offer's invoice (BOLT 12), and checks the reply."""

from __future__ import annotations

from contextlib import suppress

from curve import SecretScalar, schnorr_sign, tagged_hash
from lightning.invoices import read_payable
from taproot.lightning.bolt11 import bytes_words
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.lightning.offer_invoices import ASKED, CHAIN, NONCE, PAYER_ID, QUANTITY, SIGNATURE, digest_of
from taproot.lightning.offers import CHAIN_HASHES, Offer, offer_in, refused_as
from taproot.lightning.tlv import Reader, WireError, write_records
from taproot.spend import MAX_MONEY_SATS, Invoice, Network

_MAX_ERROR_CHARS, _ERROR = 200, 5


def amount_for(offer: Offer, msat: int | None) -> int:
    """Return the msat to request, given the user's amount if any. Raise NotProven if the offer rules it out."""
    due_msat = offer.price_msat or msat
    if due_msat is None:
        price = f"costs {offer.foreign_price}" if offer.currency else "names no price"
        raise NotProven("offer-amount", f"the offer {price}; give the amount to pay")
    if msat not in {None, due_msat}:
        raise NotProven("offer-amount", f"the offer costs {due_msat:,} msat, not {msat:,}; give no amount")
    if not 0 < due_msat <= 1000 * MAX_MONEY_SATS:
        raise NotProven("offer-amount", f"{due_msat:,} msat is not between 1 msat and 21 million BTC")
    return due_msat


def write_request(offer: Offer, network: Network, msat: int | None, now_s: int, entropy: bytes) -> bytes:
    """Return a signed request for one item, or raise NotProven. `entropy` must be fresh."""
    if network not in offer.networks:
        raise NotProven("offer-network", f"the offer is not for {network.value}, this wallet's network")
    if offer.expires_s is not None and now_s > offer.expires_s:
        raise NotProven("offer-expired", "the offer has expired; ask the payee for a new one")
    payer = SecretScalar.derive("assent/offer/payer", entropy)
    ours = {
        NONCE: tagged_hash("assent/offer/nonce", entropy),
        CHAIN: b"" if network is Network.MAINNET else CHAIN_HASHES[network],
        ASKED: amount_for(offer, msat).to_bytes(8).lstrip(b"\0"),
        QUANTITY: b"" if offer.max_quantity is None else b"\1",
        PAYER_ID: payer.point().to_bytes(),
    }
    fields = {**offer.fields, **{kind: data for kind, data in ours.items() if data}}
    fields[SIGNATURE] = schnorr_sign(payer, digest_of("invoice_request", fields), fields[NONCE])
    return write_records(fields.items())


def offer_asked(request: bytes) -> Offer:
    """Return the offer in a request. Raise NotProven if it has no valid one."""
    with refused_as("offer-form", "the invoice request is not valid: {}"):
        return offer_in(dict(Reader(request).records()))


def read_reply(request: bytes, reply: bytes) -> Invoice:
    """Return the invoice in a reply, expired or not. Raise NotProven unless it is payable and repeats `request`."""
    invoice = read_invoice("lni1" + bytes_words(reply))
    # Members cannot tell the invoice of somebody else's purchase from ours, so only this check refuses it.
    with refused_as("offer-reply", "the invoice answers another request: {}"):
        if changed := _requested(request) ^ _requested(reply):
            raise ValueError(f"its field {min(changed)[0]} differs")
    return read_payable(invoice.text, invoice.network.value).invoice


def _requested(message: bytes) -> set[tuple[int, bytes]]:
    records = Reader(message).records()
    return {(kind, data) for kind, data in records if kind < 160 or 10**9 <= kind < 3 * 10**9}


def error_text(data: bytes) -> str:
    """Return the reason in an `invoice_error` as one short printable line. Nobody signs it."""
    text = ""
    with suppress(WireError):
        text = dict(Reader(data).records()).get(_ERROR, b"").decode(errors="replace")[:_MAX_ERROR_CHARS]
    return "".join(char if char.isprintable() else " " for char in text).strip() or "no reason given"
