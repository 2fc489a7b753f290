"""Parses Lightning invoices (BOLT 11). An invoice is rejected if other software might read a different payee in it."""

from __future__ import annotations

import re
from functools import lru_cache

from curve import Point, ecdsa_recover, ecdsa_verify
from taproot import bolt11
from taproot.scripts import address_to_script, script_to_address
from taproot.spend import MAX_MONEY_SATS, NODE, Invoice, Network, Unproven, node_of

MAX_INVOICE_CHARS = 7_089
"""The maximum invoice length: the capacity of a QR code, which is also lnd's limit."""

_HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
_LATEST_S = 2**36
_DEFAULT_LIFE_S = 3_600
_FIXED_WORDS = {"p": 52, "s": 52, "h": 52, "n": 53}
_AMP, _BLINDED, _TRAMPOLINE = "an atomic multi-path payment (AMP)", "blinded paths", "trampoline routing"
_FEATURES = {24: _BLINDED, 30: _AMP, 54: "keysend", 56: _TRAMPOLINE, 148: _TRAMPOLINE, 262: _BLINDED}


class NotProven(ValueError):
    """An invoice or swap failed verification. `why` holds the code and the reason."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.why = Unproven(code, text)


def lacking_feature(bit: int) -> NotProven:
    """Return the refusal of an invoice that requires this feature bit."""
    needs = f"the invoice requires {_FEATURES.get(bit, f'feature {bit} of BOLT 9')}, which Assent lacks"
    return NotProven("invoice-form", f"{needs}; ask the payee for a plain invoice")


def is_lightning(text: str) -> bool:
    """Return True if `text` looks like a Lightning invoice, offer or LNURL rather than an address or name."""
    return re.match(r"\s*(lightning:|ln(bc|tb|sb|url|o1|r1|i1)\w{20})", text, re.IGNORECASE) is not None


def read_invoice(typed: str, network: Network | None = None) -> Invoice:
    """Parse an invoice, which may be a `lightning:` URI or be wrapped over several lines.

    Raises:
        NotProven: the invoice is invalid, or is not for `network`.
    """
    return read_fields(typed, network)[0]


def read_fields(typed: str, network: Network | None = None) -> tuple[Invoice, bolt11.Fields]:
    """Parse an invoice as `read_invoice` does, and also return its checked fields."""
    invoice, fields = _read(_normalise(typed))
    if network not in {None, invoice.network}:
        raise NotProven(
            "invoice-network",
            f"the invoice is for {invoice.network.value}, which is not this wallet's network",
        )
    return invoice, fields


def first_field(fields: bolt11.Fields, letter: str) -> str | None:
    """Return the words of the first field with this tag, or None."""
    return next((words for other, words in fields if other == letter), None)


@lru_cache(maxsize=256)  # a payment's invoice is read at several steps
def _read(text: str) -> tuple[Invoice, bolt11.Fields]:
    try:
        decoded = bolt11.decode(text)
    except ValueError:
        raise NotProven("invoice-form", "the invoice cannot be read; check that it is complete") from None
    if int.from_bytes(decoded.signature[32:]) > _HALF_ORDER:
        raise NotProven(
            "invoice-signature",
            "the invoice's signature has a high S value, so implementations disagree on its payee",
        )
    sats = -(-decoded.msat // 1000)
    if not decoded.is_shortest or sats > MAX_MONEY_SATS:
        raise NotProven(
            "invoice-form", "the invoice's amount is too large, or not written in its shortest form"
        )
    if first_field(decoded.fields, "s") is None and first_field(decoded.fields, "5") is not None:  # bLIP 39
        raise lacking_feature(262)
    try:
        fields = _checked(decoded.fields)
        payee, payment_hash = _payee(decoded, fields.get("n")), bolt11.bytes_of(fields["p"])
        words = bolt11.bytes_of(fields.get("d", "")).decode()
    except NotProven:
        raise
    except ValueError as error:
        reason = "its description is not UTF-8" if isinstance(error, UnicodeError) else error
        raise NotProven("invoice-form", f"the invoice is not valid: {reason}") from None
    life_s = bolt11.number_of(fields["x"]) if "x" in fields else _DEFAULT_LIFE_S
    made_s, expires_s = decoded.made_s, min(decoded.made_s + life_s, _LATEST_S)
    invoice = Invoice(
        text, decoded.network, payee, sats, payment_hash, made_s, expires_s, words, decoded.msat
    )
    return invoice, decoded.fields


def _checked(fields: bolt11.Fields) -> dict[str, str]:
    """Return the first field of each tag. Raise ValueError if two readers could disagree on one."""
    first: dict[str, str] = {}
    for letter, words in fields:
        if letter in first and letter in "psdhn":
            raise ValueError(f"it has more than one field `{letter}`")
        if len(words) != _FIXED_WORDS.get(letter, len(words)) or (letter in "xc9" and words[:1] == "q"):
            raise ValueError(f"its field `{letter}` has the wrong length")
        first.setdefault(letter, words)
    if "p" not in first or "s" not in first:
        raise ValueError("it lacks a payment hash or a payment secret")
    if ("d" in first) == ("h" in first):
        raise ValueError("it needs either a description or the hash of one")
    for letter in "shm":
        bolt11.bytes_of(first.get(letter, ""))
    _check_features(bolt11.number_of(first.get("9", "")))
    return first


def _check_features(features: int) -> None:
    from btclib_wallet.bolt9 import unknown_even_bits, unmet_dependencies

    if unknown := unknown_even_bits(features):
        raise lacking_feature(unknown[0])
    if unmet := unmet_dependencies(features):
        raise ValueError("its feature {} requires feature {}".format(*unmet[0]))


def _payee(decoded: bolt11.Decoded, stated: str | None) -> bytes:
    if stated is None:
        key = ecdsa_recover(decoded.digest, decoded.signature, decoded.recovery_id)
    else:
        key = Point.from_bytes(bolt11.bytes_of(stated))
        if decoded.recovery_id > 3 or not ecdsa_verify(key, decoded.digest, decoded.signature):
            key = None
    if key is None:
        raise ValueError("its signature is wrong")
    return key.to_bytes()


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
