"""Parses Lightning invoices. An invoice is rejected if other software might read a different payee in it."""

from __future__ import annotations

import re
from functools import lru_cache

from curve import Point, ecdsa_recover, ecdsa_verify
from taproot.lightning import bolt11
from taproot.refusals import NotProven as NotProven  # noqa: PLC0414
from taproot.scripts import address_to_script, script_to_address
from taproot.spend import MAX_MONEY_SATS, NODE, OFFER, Invoice, Network, node_of, offer_of

MAX_INVOICE_CHARS = bolt11.MAX_CHARS
MAX_ORDERED_CHARS = 16_000
"""The maximum length of an offer's invoice, which repeats the offer and adds paths."""

BLINDED_FEATURES = 1 << 24 | 1 << 262

_HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
_DEFAULT_LIFE_S = 3_600
_FIXED_WORDS = {"p": 52, "s": 52, "h": 52, "n": 53}
_AMP, _BLINDED, _TRAMPOLINE = "an atomic multi-path payment (AMP)", "blinded paths", "trampoline routing"
_FEATURES = {24: _BLINDED, 30: _AMP, 54: "keysend", 56: _TRAMPOLINE, 148: _TRAMPOLINE, 262: _BLINDED}


def lacking_feature(bit: int) -> NotProven:
    """Return the refusal of an invoice that requires this feature bit."""
    needs = f"the invoice requires {_FEATURES.get(bit, f'feature {bit} of BOLT 9')}, which Assent lacks"
    return NotProven("invoice-form", f"{needs}; ask the payee for a plain invoice")


def is_lightning(text: str) -> bool:
    """Return True if `text` looks like a Lightning invoice, offer or LNURL rather than an address or name."""
    return re.match(r"\s*(lightning:|ln(bc|tb|sb|url|o1|r1|i1)\w{20})", text, re.IGNORECASE) is not None


def is_offer(text: str) -> bool:
    """Return True if `text` is meant as an offer, valid or not."""
    return bolt11.unwrapped(text).replace("+", "")[:4].lower() == "lno1"


def read_invoice(typed: str, network: Network | None = None) -> Invoice:
    """Parse an invoice (BOLT 11 or 12), which may be a `lightning:` URI or be wrapped over several lines.

    Raises:
        NotProven: the invoice is invalid, or is not for `network`.
    """
    return read_fields(typed, network)[0]


def read_fields(typed: str, network: Network | None = None) -> tuple[Invoice, bolt11.Fields]:
    """Parse an invoice as `read_invoice` does, and also return its checked fields if it is of BOLT 11."""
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
    if text.startswith("lni1"):
        from taproot.lightning.offer_invoices import read_offer_invoice

        return read_offer_invoice(text), ()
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
    made_s, expires_s = decoded.made_s, min(decoded.made_s + life_s, bolt11.LATEST_S)
    terms = decoded.network, payee, sats, payment_hash, made_s, expires_s, words, decoded.msat
    return Invoice(text, *terms, is_blinded="s" not in fields), decoded.fields


def _checked(fields: bolt11.Fields) -> dict[str, str]:
    """Return the first field of each tag. Raise ValueError if two readers could disagree on one."""
    first: dict[str, str] = {}
    for letter, words in fields:
        if letter in first and letter in "psdhn":
            raise ValueError(f"it has more than one field `{letter}`")
        if len(words) != _FIXED_WORDS.get(letter, len(words)) or (letter in "xc9" and words[:1] == "q"):
            raise ValueError(f"its field `{letter}` has the wrong length")
        first.setdefault(letter, words)
    is_blinded = bolt11.BLINDED_PATH in first and not first.keys() & {"s", "r"}
    if "p" not in first or not ("s" in first or is_blinded):
        raise ValueError("it lacks a payment hash or a payment secret")
    if ("d" in first) == ("h" in first):
        raise ValueError("it needs either a description or the hash of one")
    for letter in "shm":
        bolt11.bytes_of(first.get(letter, ""))
    features = bolt11.number_of(first.get("9", ""))
    # A blinded path replaces the payment secret (15), on which payments in parts depend.
    _check_features(features & ~BLINDED_FEATURES | 1 << 9 | 1 << 15 if is_blinded else features)
    return first


@lru_cache(maxsize=32)  # payees use only a few sets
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
    text = bolt11.unwrapped(typed)
    lowercase = text.lower()
    most = MAX_ORDERED_CHARS if lowercase.startswith("lni1") else MAX_INVOICE_CHARS
    if lowercase.startswith(("lno1", "lnurl")) or "@" in text:
        reason = "this is an offer (BOLT 12), LNURL or Lightning address, not an invoice; use `assent pay`"
    elif lowercase.startswith("lnr1"):
        reason = "this is a request for an invoice (BOLT 12), which cannot be paid; ask for an offer"
    elif not lowercase.startswith("ln") or not text.isascii():
        reason = "this is not a Lightning invoice, which begins with ln; `assent pay` pays an address"
    elif len(text) > most:
        reason = f"an invoice has at most {most} characters"
    elif text not in {lowercase, text.upper()}:
        reason = "the invoice mixes upper and lower case; copy it again"
    else:
        return lowercase
    raise NotProven("invoice-form", reason)


def read_payee(text: str, network: Network) -> bytes:
    """Encode an address as its script, and `node:KEY`, `offer:ID` or an offer after a marker. Else raise ValueError."""
    if text.startswith("offer:"):
        if not re.fullmatch("offer:[0-9a-fA-F]{64}", text):
            raise ValueError(
                "an offer must be written as `lno1…`, or as `offer:` and its id of 64 hex digits"
            )
        return OFFER + bytes.fromhex(text.removeprefix("offer:"))
    if text.startswith(("l", "L")) and is_offer(text):
        from taproot.lightning.offers import read_offer

        return OFFER + read_offer(text, network).offer_id
    if not text.startswith("node:"):
        return address_to_script(text, network)
    try:
        return NODE + Point.from_bytes(bytes.fromhex(text.removeprefix("node:"))).to_bytes()
    except ValueError:
        raise ValueError("a Lightning node must be written as `node:` and its key of 66 hex digits") from None


def payee_text(payee: bytes, network: Network) -> str | None:
    """Return a payee as an address, `node:KEY` or `offer:ID`, or None for a script that has no address."""
    if offer_of(payee):
        return f"offer:{offer_of(payee).hex()}"
    return f"node:{node_of(payee).hex()}" if node_of(payee) else script_to_address(payee, network)
