"""Parses Lightning invoices (BOLT 11). An invoice is rejected if other software might read a different payee in it."""

from __future__ import annotations

import re

from curve import Point
from taproot.scripts import address_to_script, script_to_address
from taproot.spend import MAX_MONEY_SATS, NODE, Invoice, Network, Unproven, node_of

MAX_INVOICE_CHARS = 7_089
"""The maximum invoice length: the capacity of a QR code, which is also lnd's limit."""

_HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
_LATEST_S = 2**36


class NotProven(ValueError):
    """An invoice or swap failed verification. `why` holds the code and the reason."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.why = Unproven(code, text)


def is_lightning(text: str) -> bool:
    """Return True if `text` looks like a Lightning invoice, offer or LNURL rather than an address or name."""
    return re.match(r"\s*(lightning:|ln(bc|tb|sb|url|o1|r1|i1)\w{20})", text, re.IGNORECASE) is not None


def read_invoice(typed: str, network: Network | None = None) -> Invoice:
    """Parse an invoice, which may be a `lightning:` URI or be wrapped over several lines.

    Raises:
        NotProven: the invoice is invalid, or is not for `network`.
    """
    from btclib_wallet.bolt11 import Bolt11Invoice

    text = _normalise(typed)
    try:
        decoded = Bolt11Invoice.from_invoice(text, check_validity=False)
        decoded.signature.assert_valid()
        # btclib hashes its own re-encoding, so a non-canonical invoice would yield a different payee.
        is_canonical = decoded.to_invoice() == text
    except Exception:
        raise NotProven("invoice-form", "the invoice cannot be read; check that it is complete") from None
    if decoded.signature.s > _HALF_ORDER:
        raise NotProven(
            "invoice-signature",
            "the invoice's signature has a high S value, so implementations disagree on its payee",
        )
    try:
        decoded.assert_valid()
        payee = decoded.payee
    except Exception as error:
        raise NotProven(
            "invoice-form", f"the invoice is not valid: {ascii(str(error))[1:-1][:120]}"
        ) from None
    sats = -(-(decoded.amount_msat or 0) // 1000)
    if not is_canonical or sats > MAX_MONEY_SATS:
        raise NotProven(
            "invoice-form", "the invoice's amount is too large, or not written in its shortest form"
        )
    invoice_network = Network.TESTNET4 if decoded.network == "testnet" else Network(decoded.network)
    if network not in {None, invoice_network}:
        raise NotProven(
            "invoice-network",
            f"the invoice is for {invoice_network.value}, which is not this wallet's network",
        )
    expires_s = min(decoded.timestamp + decoded.expiry, _LATEST_S)
    return Invoice(
        text,
        invoice_network,
        payee,
        sats,
        decoded.payment_hash,
        decoded.timestamp,
        expires_s,
        decoded.description or "",
        decoded.amount_msat or 0,
    )


def _normalise(typed: str) -> str:
    text = re.sub(r"^lightning:(//)?", "", "".join(typed.split()), flags=re.IGNORECASE)
    lowercase = text.lower()
    if lowercase.startswith(("lno1", "lnr1", "lni1", "lnurl")) or "@" in text:
        reason = "offers (BOLT 12), LNURL and Lightning addresses cannot be paid yet: ask for an invoice"
    elif not lowercase.startswith("ln") or not text.isascii():
        reason = "this is not a Lightning invoice, which begins with ln; `assent pay` pays an address"
    elif len(text) > MAX_INVOICE_CHARS:
        reason = f"an invoice has at most {MAX_INVOICE_CHARS} characters"
    elif text not in {lowercase, text.upper()}:
        reason = "the invoice mixes upper and lower case; copy it again"
    else:
        return lowercase
    raise NotProven("invoice-form", reason)


def read_payee(text: str, network: Network) -> bytes:
    """Encode a payee: an address as its script, or `node:KEY` as a marker byte and the key. Else raise ValueError."""
    if not text.startswith("node:"):
        return address_to_script(text, network)
    try:
        return NODE + Point.from_bytes(bytes.fromhex(text.removeprefix("node:"))).to_bytes()
    except ValueError:
        raise ValueError("a Lightning node must be written as `node:` and its key of 66 hex digits") from None


def payee_text(payee: bytes, network: Network) -> str | None:
    """Return a payee as an address or `node:KEY`, or None for a script that has no address."""
    return f"node:{node_of(payee).hex()}" if node_of(payee) else script_to_address(payee, network)
