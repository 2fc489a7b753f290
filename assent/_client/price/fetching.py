"""Fetches one price, with verified TLS, no redirects, and only the proxy in config.yaml."""

from __future__ import annotations

import time

from msgspec import Struct

from assent._client.price.answers import price_in
from assent._client.price.source import PriceSource
from assent._client.web import get
from chain.connector import Connector
from cluster.errors import PeerError

__all__ = ["NoPrice", "Price", "fetch_price"]

TIMEOUT_S = 10.0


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
