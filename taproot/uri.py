"""Parses `bitcoin:` payment links (BIP 21 and BIP 321)."""

from __future__ import annotations

import re
from dataclasses import dataclass

from taproot.spend import COIN_SATS, MAX_MONEY_SATS

__all__ = ["PaymentLink", "is_link", "read_link"]

_LINK = re.compile(r"bitcoin:(?://)?(?P<address>[^?#]*?)/?(?:#[^?]*)?(?:\?(?P<query>.*))?", re.I | re.DOTALL)
_AMOUNT = re.compile(r"(?P<whole>[0-9]{0,16})(?:\.(?P<part>[0-9]{0,8})0*)?")
_ESCAPES = re.compile(r"(?:%[0-9A-Fa-f]{2})+")
_ADDRESS_KEYS = ("bc", "tb", "bcrt")
_SINGLE_KEYS = ("amount", "label", "message")
_LIGHTNING_KEYS = ("lightning", "lno")
_KNOWN_KEYS = (*_ADDRESS_KEYS, *_SINGLE_KEYS, *_LIGHTNING_KEYS)


@dataclass(frozen=True, slots=True)
class PaymentLink:
    """The contents of a payment link. Its addresses, its invoice and its offer (BOLT 12) are not verified.

    Attributes:
        addresses: the alternatives for an on-chain payment, in the link's order.
        sats: the requested amount, or None if the link leaves it to the payer.
        invoice: the Lightning invoice (BOLT 11), or "".
        other_keys: the parameters that were ignored, such as `sp` for a silent payment address.
        repeated_keys: `lightning` or `lno`, if the link has several, of which only the first is read.
    """

    addresses: tuple[str, ...]
    sats: int | None
    label: str
    invoice: str
    other_keys: frozenset[str]
    message: str = ""
    offer: str = ""
    repeated_keys: frozenset[str] = frozenset()


def is_link(text: str) -> bool:
    """Return True if `text` starts with the scheme `bitcoin:`."""
    return text.lstrip()[:8].lower() == "bitcoin:"


def read_link(text: str) -> PaymentLink:
    """Parse a `bitcoin:` link. Raise ValueError if it is malformed or requires an unsupported parameter."""
    match = _LINK.fullmatch(text.strip())
    if match is None:
        raise ValueError("a payment link starts with `bitcoin:`")
    values = _parameters(match["query"] or "")
    for key in _SINGLE_KEYS:
        if len(distinct := list(dict.fromkeys(values.get(key, ())))) > 1:
            raise ValueError(f"the link has `{key}` twice: `{distinct[0][:40]}` and `{distinct[1][:40]}`")
    first = {key: given[0] for key, given in values.items()}
    addresses = [match["address"].strip(), *(text for key in _ADDRESS_KEYS for text in values.get(key, ()))]
    return PaymentLink(
        addresses=tuple(filter(None, addresses)),
        sats=_sats(first.get("amount", "")),
        label=first.get("label", ""),
        invoice=first.get("lightning", ""),
        other_keys=frozenset(values).difference(_KNOWN_KEYS, [""]),
        message=first.get("message", ""),
        offer=first.get("lno", ""),
        repeated_keys=frozenset(key for key in _LIGHTNING_KEYS if len(set(values.get(key, ()))) > 1),
    )


def _parameters(query: str) -> dict[str, list[str]]:
    """Return the decoded values of a query by lower-case key, without the prefix `req-`."""
    values: dict[str, list[str]] = {}
    # A link that was copied from a web page's source has `&amp;`.
    for parameter in re.split("&(?:amp;)?", query, flags=re.IGNORECASE):
        escaped_key, _, value = parameter.partition("=")
        full_key = _unescape(escaped_key).strip().lower()
        key = full_key.removeprefix("req-")
        if key != full_key and key not in _KNOWN_KEYS:
            raise ValueError(f"the link requires `{full_key[:40]}`, which this wallet does not support")
        if key not in {"label", "message"}:  # there, `Order #12` is text rather than a URI fragment
            value = value.partition("#")[0]
        values.setdefault(key, []).append(_unescape(value).strip())
    return values


def _unescape(text: str) -> str:
    """Decode percent escapes. A `%` that starts none, as in `20% off`, stays."""
    return _ESCAPES.sub(lambda run: bytes.fromhex(run[0].replace("%", "")).decode(errors="replace"), text)


def _sats(amount: str) -> int | None:
    match = _AMOUNT.fullmatch(amount)
    if match is None:
        raise ValueError(f"the link's amount `{amount[:40]}` is not BTC with a point and up to 8 decimals")
    sats = int(match["whole"] or 0) * COIN_SATS + int((match["part"] or "").ljust(8, "0"))
    if sats > MAX_MONEY_SATS:
        raise ValueError(f"the link's amount `{amount[:40]}` exceeds the total supply of bitcoin")
    return sats or None  # some wallets write `amount=0` for no amount
