"""Fetches one price, with verified TLS, no redirects, and only the proxy in config.yaml."""

from __future__ import annotations

import time
from contextlib import closing

from msgspec import Struct

from assent._client.price.answers import price_in
from assent._client.price.source import PriceSource
from chain.connector import Connector
from cluster.errors import PeerError
from cluster.io.state_store.config import Address
from cluster.io.state_store.http_connection import HttpConnection
from cluster.io.state_store.protocol import StoreUnavailable

__all__ = ["NoPrice", "Price", "fetch_price"]

TIMEOUT_S = 10.0
_MAX_REPLY_BYTES = 256 * 1024
_HEADERS = {"User-Agent": "Mozilla/5.0", "Accept": "application/json"}
"""Some servers refuse a request without a user agent. Ours would tell them that a wallet is at this address."""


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
    address, timeout_s = Address(url.is_tls, url.host, url.port, ""), connector.timeout_s(url.host, TIMEOUT_S)
    with closing(HttpConnection(address, timeout_s=timeout_s, connect=connector.connect)) as connection:
        try:
            status, body = connection.get(url.target, _MAX_REPLY_BYTES, _HEADERS)
        except StoreUnavailable as error:
            raise ValueError(str(error).removeprefix(f"{address.url}: ")) from None
    if 300 <= status < 400:
        raise ValueError(f"the reply is a redirect ({status}); give the final URL")
    if status != 200:
        raise ValueError(f"the reply has status {status}; check the URL and the currency, or try later")
    return body
