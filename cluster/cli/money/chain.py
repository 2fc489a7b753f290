"""`assent chain`: where the chain comes from, and whether it does."""

from __future__ import annotations

import time

import click

from chain.source import ChainFault
from cluster.cli.call import Call, common
from cluster.errors import ChainError
from cluster.holdings.reach import reach
from cluster.process.config import read_config
from policy.profile.wording import remaining

__all__ = ["chain"]


@click.group()
def chain() -> None:
    """Where the chain comes from (`chain` in config.yaml), and whether it does."""


@chain.command()
@common
def test(call: Call) -> None:
    """Dial the Bitcoin nodes that are set, follow their headers, and say what they know."""
    place, begun = call.place("client"), time.monotonic()
    config = read_config(place)
    try:
        source = reach(place.headers_file, config.network, config.chain)
        try:
            tip, where, rate = source.follow(), source.where, source.rate()
        finally:
            source.close()
    except ChainFault as fault:
        raise ChainError(str(fault)) from None
    age = remaining(max(0, int(time.time()) - tip.time_s) * 1000)
    facts = {"nodes": where, "height": tip.height, "tip_time": tip.time_s, "rate": round(rate, 3)}
    call.output.talk(f"  newest block: {tip.height:_}, {age} old; transactions in it paid {rate:.1f}sat/vB")
    call.output.give(facts, f"{where}: works ({time.monotonic() - begun:.1f} s)")
