"""Converts a typed sum of another currency into sats, at a price that is fetched for it."""

from __future__ import annotations

import re
from fractions import Fraction

from assent._client.price.cache import renew_price
from assent._client.price.fetching import NoPrice, Price
from assent._client.price.source import read_source
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.inputs.amounts import amount_sats, unit_of
from taproot.spend import COIN_SATS

__all__ = ["converted_sats"]


def converted_sats(text: str, where: str, client: DataDir) -> tuple[int, Price | None]:
    """Parse an amount of bitcoin, or one such as `10USD`. Return its sats, rounded down, and the price if one is used.

    A stored price is never used, since it can be of any age.
    """
    if re.search(r"[$€£¥]|dollar|euro", text, re.IGNORECASE):
        raise UsageError(f"{where}: write a currency by its code, such as 10USD", code="invalid-amount")
    match = re.fullmatch(r"([0-9][0-9.,]{0,15}) ?([A-Za-z]{3})", text.strip())
    if match is None or unit_of(match[2]):
        return amount_sats(text, where), None
    source, currency = read_source(client), match[2].upper()
    if not re.fullmatch(r"[0-9]+(\.[0-9]{1,2})?", match[1]):
        raise UsageError(f"{where}: `{match[1]}` is ambiguous; write it like 1234.50", code="invalid-amount")
    if source is None or source.currency != currency:
        raise UsageError(
            f"{where}: this device has no price in {currency}; give the sum in sat, or first run "
            f"`assent price use mempool --currency {currency}`",
            code="invalid-amount",
        )
    try:
        price = renew_price(client, source)
    except NoPrice as error:
        raise NoPrice(f"{error}, or give {where} in sat") from None
    return amount_sats(f"{Fraction(match[1]) * COIN_SATS // Fraction(price.per_btc)}sat", where), price
