"""Lightning invoices (BOLT 11), read only where every Lightning node would find the same payee in them."""

from __future__ import annotations

import re

from curve import Point
from taproot.scripts import address_to_script, script_to_address
from taproot.spend import MAX_MONEY_SATS, NODE, Invoice, Network, Unproven, node_of

MAX_INVOICE_CHARS = 7_089
"""What a QR code holds, and lnd reads."""

_HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
_LATEST_S = 2**36


class NotProven(ValueError):
    """An invoice or a swap that is refused; `why` has the code."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.why = Unproven(code, text)


def is_lightning(text: str) -> bool:
    """Whether a person means something of Lightning by this, and no address or name."""
    return re.match(r"\s*(lightning:|ln(bc|tb|sb|url|o1|r1|i1)\w{20})", text, re.IGNORECASE) is not None


def read_invoice(typed: str, network: Network | None = None) -> Invoice:
    """An invoice, also as a `lightning:` link or broken into lines; NotProven, also for another network than this."""
    from btclib_wallet.bolt11 import Bolt11Invoice

    text = _bare(typed)
    try:
        read = Bolt11Invoice.from_invoice(text, check_validity=False)
        read.signature.assert_valid()
        # The library hashes what it would write itself. For other bytes it would recover another payee.
        is_plain = read.to_invoice() == text
    except Exception:
        raise NotProven("invoice-form", "the invoice cannot be read: is it whole?") from None
    if read.signature.s > _HALF_ORDER:
        raise NotProven(
            "invoice-signature", "the invoice's signature has a high S: programs differ on who made it"
        )
    try:
        read.assert_valid()
        payee = read.payee
    except Exception as error:
        raise NotProven(
            "invoice-form", f"the invoice is not valid: {ascii(str(error))[1:-1][:120]}"
        ) from None
    sats = -(-(read.amount_msat or 0) // 1000)
    if not is_plain or sats > MAX_MONEY_SATS:
        raise NotProven(
            "invoice-form", "the invoice's amount is too large, or not written in its shortest form"
        )
    own = Network.TESTNET4 if read.network == "testnet" else Network(read.network)
    if network not in {None, own}:
        raise NotProven("invoice-network", f"the invoice is for {own.value}, and this wallet is not")
    expires_s = min(read.timestamp + read.expiry, _LATEST_S)
    return Invoice(
        text, own, payee, sats, read.payment_hash, read.timestamp, expires_s, read.description or ""
    )


def _bare(typed: str) -> str:
    text = re.sub(r"^lightning:(//)?", "", "".join(typed.split()), flags=re.IGNORECASE)
    small = text.lower()
    if small.startswith(("lno1", "lnr1", "lni1", "lnurl")) or "@" in text:
        why = "offers (BOLT 12), LNURL and Lightning addresses cannot be paid yet: ask for an invoice"
    elif not small.startswith("ln") or not text.isascii():
        why = "this is not a Lightning invoice, which begins with ln; `assent pay` pays an address"
    elif len(text) > MAX_INVOICE_CHARS:
        why = f"an invoice has at most {MAX_INVOICE_CHARS} characters"
    elif text not in {small, text.upper()}:
        why = "the invoice mixes capital and small letters: copy it again"
    else:
        return small
    raise NotProven("invoice-form", why)


def read_payee(text: str, network: Network) -> bytes:
    """An address, or `node:` and a Lightning node's key, as `SpendOutput.payee` has it; ValueError."""
    if not text.startswith("node:"):
        return address_to_script(text, network)
    try:
        return NODE + Point.from_bytes(bytes.fromhex(text.removeprefix("node:"))).to_bytes()
    except ValueError:
        raise ValueError("a Lightning node is `node:` and its key, 66 hex digits") from None


def payee_text(payee: bytes, network: Network) -> str | None:
    """The other way round; None for a script without an address."""
    return f"node:{node_of(payee).hex()}" if node_of(payee) else script_to_address(payee, network)
