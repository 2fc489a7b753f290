"""Fetches one price, with verified TLS, no redirects, and only the proxy in config.yaml."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from decimal import Decimal

from msgspec import Struct

from assent._client.price.source import PriceSource
from assent._client.web import get
from chain.connector import Connector
from cluster.errors import PeerError

__all__ = ["NoPrice", "Price", "fetch_price"]

TIMEOUT_S = 10.0

_NUMBER = re.compile(r"[0-9]{1,20}(\.[0-9]{1,40})?([eE][+-]?[0-9]{1,2})?")
_CENT, _MOST = Decimal("0.01"), Decimal(10) ** 15


class Price(Struct, frozen=True):
    """The price of one bitcoin as a decimal string, and the Unix time at which this device fetched it."""

    currency: str
    per_btc: str
    at_s: int


class NoPrice(PeerError):
    """The price server gave no usable price."""

    code = "no-price"


def fetch_price(source: PriceSource, socks: str) -> Price:
    """Ask the server for the price, through the SOCKS5 proxy `socks` if there is one. Raise NoPrice on failure."""
    try:
        return Price(source.currency, price_in(_get(source, Connector(socks)), source), int(time.time()))
    except ValueError as problem:
        raise NoPrice(f"no price from {source.parts.host}: {problem}") from None


def _get(source: PriceSource, connector: Connector) -> bytes:
    url = source.parts
    status, _, body = get(url, connector.connect, connector.timeout_s(url.host, TIMEOUT_S))
    if 300 <= status < 400:
        raise ValueError(f"the reply is a redirect ({status}); give the final URL")
    if status != 200:
        raise ValueError(f"the reply has status {status}; check the URL and the currency, or try later")
    return body


# Reads the price out of the untrusted JSON that a price server answers with.


def price_in(body: bytes, source: PriceSource) -> str:
    """Return the price of one bitcoin with two decimals. Raise ValueError with a reason that quotes nothing."""
    currency, path = source.currency, source.path
    try:
        # Numbers stay text, so that they are neither rounded nor converted at any length.
        answer = json.loads(body, parse_int=str, parse_float=str, parse_constant=str)
    except (ValueError, RecursionError):
        raise ValueError("the reply is not JSON; give the URL of the API, not of a web page") from None
    for candidate in (path,) if path else _known_paths(answer, currency, source.parts.target):
        if isinstance(value := _at(answer, candidate), str):
            return _checked(value)
    if path:
        raise ValueError(f"the reply has no number at {path}; correct --field")
    raise ValueError(f"the reply has no bitcoin price in {currency}; check the currency, or give --field")


def _known_paths(answer: object, currency: str, target: str) -> Iterator[str]:
    """Yield where the common servers put the price, unless the answer names another pair of currencies."""
    yield currency  # mempool.space
    yield f"{currency}.last"  # blockchain.info
    yield f"bitcoin.{currency.lower()}"  # CoinGecko
    yield f"result.XXBTZ{currency}.c.0"  # Kraken's last trade
    yield f"result.XBT{currency}.c.0"
    if _at(answer, "data.currency") == currency and _at(answer, "data.base") in ("BTC", None):
        yield "data.amount"  # Coinbase's spot price
    if _at(answer, "data.currency") == "BTC":
        yield f"data.rates.{currency}"  # Coinbase's exchange rates
    if _at(answer, "pair") in (f"BTC/{currency}", None) and f"btc{currency.lower()}" in target:
        yield "last"  # Bitstamp, where only the URL may name the currency


def _at(value: object, path: str) -> object:
    for key in path.split("."):
        if isinstance(value, list) and key.isdecimal() and int(key) < len(value):
            value = value[int(key)]
        elif isinstance(value, dict):
            value = value.get(key)
        else:
            return None
    return value


def _checked(text: str) -> str:
    if not _NUMBER.fullmatch(text) or not _CENT <= Decimal(text) < _MOST:
        raise ValueError("the price in the reply is not a number from 0.01 to 10^15; try another server")
    return str(Decimal(text).quantize(_CENT))
