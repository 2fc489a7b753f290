"""`assent price`: choose, test, show and remove the source of the price that phones and the dashboard show."""

from __future__ import annotations

import time

import click

from assent._client.price.cache import cached_price, remove_source, renew_price, use_source
from assent._client.price.fetching import Price
from assent._client.price.source import PriceSource, read_source, source_file, source_of
from assent.cli.common.call import Call, common
from assent.events import Level
from cluster.errors import ConfigError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from policy.profile.wording import remaining

__all__ = ["price"]

_NONE = "no price source is set; set one with `assent price use mempool --currency USD`"


@click.group()
def price() -> None:
    """Show amounts in another currency too. This is off until you choose a price source.

    Only this device contacts the source; phones get the price from it. A price is never part of a payment.
    """


@price.command()
@common
@click.argument("url")
@click.option("--currency", required=True, metavar="CODE", help="The currency, such as USD or EUR.")
@click.option(
    "--field",
    default="",
    metavar="PATH",
    help="For other servers: the keys and list indexes that lead to the price in the JSON, like data.0.price.",
)
def use(call: Call, *, url: str, currency: str, field: str) -> None:
    """Choose where this device gets the price of bitcoin.

    URL answers with JSON, or is one of the names mempool, coinbase, kraken, coingecko, bitstamp and blockchain.
    It is tested first, and saved only if it works. No restart is needed.

    The server sees this machine's IP address and when a price is wanted, unless a proxy is set
    (`assent chain use --socks`).

    \b
    Examples:
      assent price use mempool --currency EUR
      assent price use https://prices.example/btc --currency CHF --field data.price
    """
    source, client = source_of(url, currency, field), _client(call)
    call.output.talk(f"  asking {source.parts.host} ...")
    fetched = use_source(client, source)
    call.output.talk(f"  saved in {source_file(client)}; no restart is needed")
    if read_config(client).role == "node":
        call.output.talk("  this node uses it only for grants; phones get their price from the first device")
    _give(call, source, fetched)


@price.command()
@common
def test(call: Call) -> None:
    """Fetch the price now."""
    client = _client(call)
    if (source := read_source(client)) is None:
        raise ConfigError(_NONE, code="no-price-source")
    call.output.talk(f"  asking {source.parts.host} ...")
    _give(call, source, renew_price(client, source))


@price.command()
@common
def show(call: Call) -> None:
    """Show the price source and its last price, without contacting it."""
    client = _client(call)
    if (source := read_source(client)) is None:
        call.output.give({"host": None, "price": None}, _NONE)
        return
    cached = cached_price(client, source)
    if cached.problem:
        call.output.talk(f"  last attempt: {cached.problem}", Level.WARNING)
    _give(call, source, cached.price)


@price.command()
@common
def remove(call: Call) -> None:
    """Stop fetching prices, and forget the last one."""
    remove_source(_client(call))
    call.output.give({"host": None, "price": None}, "no price source is set")


def _client(call: Call) -> DataDir:
    client = call.locate("client")
    config = read_config(client)
    if not config.is_client_or_viewer and config.role != "node":
        raise UsageError("this device shows no balances; run `assent price` on the first device")
    return client


def _give(call: Call, source: PriceSource, last: Price | None) -> None:
    host, text = source.parts.host, f"no price in {source.currency} yet; try `assent price test`"
    if last is not None:
        age_s = int(time.time()) - last.at_s
        age = f"{remaining(age_s * 1000)} old" if age_s >= 60 else "just now"
        text = f"1 BTC = {last.per_btc} {last.currency} ({age})"
    call.output.give({"host": host, "price": last}, f"{host}: {text}")
