"""Keeps the last good price in a file, and renews it in the background when somebody asks for it."""

from __future__ import annotations

import hashlib
import threading
import time
from contextlib import suppress
from pathlib import Path

from msgspec import DecodeError, Struct, json
from msgspec.structs import replace

from assent._client.price.fetching import NoPrice, Price, fetch_price
from assent._client.price.source import PriceSource, read_source, source_file, store_source
from cluster.errors import ClusterError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.settings.config import read_config

__all__ = ["Cached", "cached_price", "current_price", "remove_source", "renew_price", "use_source"]

FRESH_S = 300
RETRY_S = 60
WAIT_S = 2.0


class Cached(Struct, frozen=True):
    """The last good price, and the last attempt. `source` is a hash, so that another source's price is never used."""

    source: str
    price: Price | None = None
    tried_s: int = 0
    problem: str = ""


def current_price(client: DataDir) -> Price | None:
    """Return the last good price, however old, or None if there is none or no source is set. This never raises.

    A price older than `FRESH_S` is fetched again. The caller waits up to `WAIT_S` for that, and not at all if the
    previous attempt failed.
    """
    try:
        if (source := read_source(client)) is None:
            return None
        cached, now_s = cached_price(client, source), int(time.time())
        if 0 <= now_s - cached.tried_s < (RETRY_S if cached.problem else FRESH_S):
            return cached.price
        # Storing the attempt first keeps other callers from repeating it or waiting for it.
        _store(client, replace(cached, tried_s=now_s, problem="the server has not answered yet"))
    except ClusterError:
        return None
    renewal = threading.Thread(target=_renew_quietly, args=(client, source), name="price", daemon=True)
    renewal.start()
    renewal.join(0 if cached.problem else WAIT_S)
    return cached_price(client, source).price


def cached_price(client: DataDir, source: PriceSource) -> Cached:
    """Return what is stored for `source`, without contacting it."""
    empty = _empty(source)
    try:
        cached = json.decode(read_private(_cache_file(client)), type=Cached)
    except (StateError, DecodeError, UnicodeError):
        return empty
    return cached if cached.source == empty.source else empty


def renew_price(client: DataDir, source: PriceSource) -> Price:
    """Fetch the price now, and store it. On failure, store the reason, keep the last price and raise NoPrice."""
    try:
        price = fetch_price(source, read_config(client).socks)
    except NoPrice as error:
        _store_if_in_use(client, source, replace(cached_price(client, source), problem=str(error)))
        raise
    _store_if_in_use(client, source, replace(_empty(source), price=price, tried_s=price.at_s))
    return price


def use_source(client: DataDir, source: PriceSource) -> Price:
    """Test `source`, and make it the price source if it gives a price. Otherwise raise NoPrice."""
    try:
        price = fetch_price(source, read_config(client).socks)
    except NoPrice as error:
        raise NoPrice(f"{error}; nothing was changed") from None
    store_source(client, source)
    _store(client, replace(_empty(source), price=price, tried_s=price.at_s))
    return price


def remove_source(client: DataDir) -> None:
    """Forget the price source and its last price."""
    for file in (source_file(client), _cache_file(client)):
        file.unlink(missing_ok=True)


def _renew_quietly(client: DataDir, source: PriceSource) -> None:
    with suppress(ClusterError):
        renew_price(client, source)


def _store_if_in_use(client: DataDir, source: PriceSource, cached: Cached) -> None:
    if read_source(client) == source:
        _store(client, cached)


def _store(client: DataDir, cached: Cached) -> None:
    write_private(_cache_file(client), json.encode(cached))


def _empty(source: PriceSource) -> Cached:
    return Cached(hashlib.sha256(json.encode(source)).hexdigest())


def _cache_file(client: DataDir) -> Path:
    return client.path / "last-price.json"
