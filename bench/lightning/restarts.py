"""The first sale of a 3-of-4 after each of its processes restarts or stops, on a channel that lnd opened.

lnd announces its address, as a routing node does. Nobody gives the host one.

In one run on two idle cores with Python 3.14, the preimage came after 0.3 to 0.9 s once a member had restarted, 3.0 s
after one was killed, and 1.0 s after the host's restart.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator

from worlds.channel_cluster import ChannelCluster

from assent.demo.local_cluster import COORDINATOR
from bench.channel_load import loaded, skipped
from bench.lightning.paywall_load import Answers, Paywall
from bench.table import Cell, Table

BAR_S = 5
TITLE = "The first sale after a process has restarted or stopped"


def _sale_s(paywall: Paywall) -> float:
    """Return how long a buyer takes from the first request to the preimage. A buyer who is refused asks again."""
    began_s = time.monotonic()
    paywall.buy(paywall.load.world.until("the paywall gives an invoice", lambda: _challenge(paywall)))
    took_s = time.monotonic() - began_s
    paywall.load.rest()
    return took_s


def _challenge(paywall: Paywall) -> Answers | None:
    answers = paywall.ask_once()
    return answers if answers.macaroons else None


def _await_members(world: ChannelCluster) -> None:
    """Wait until all members take part again, since two of four cannot sell."""
    nodes = [world.cluster.node(name) for name in world.cluster.nodes]
    world.until(
        "all members are ready",
        lambda: not any(it.code for node in nodes for it in node.status().channels or ()),
    )


def _rows(paywall: Paywall) -> Iterator[tuple[str, float]]:
    world = paywall.load.world
    cluster = world.cluster
    _sale_s(paywall)  # loads the code
    yield "nothing", _sale_s(paywall)
    for name in cluster.nodes:
        _await_members(world)
        cluster.stop(name)
        cluster.start(name)
        yield f"member {name} has restarted", _sale_s(paywall)
    for name in cluster.nodes:
        _await_members(world)
        cluster.stop(name, kill=True)
        yield f"member {name} was killed", _sale_s(paywall)
        cluster.start(name)
        yield f"member {name} is back", _sale_s(paywall)
    _await_members(world)
    cluster.stop(COORDINATOR)
    cluster.start(COORDINATOR)
    yield "the host has restarted", _sale_s(paywall)


def tables() -> Iterator[Table]:
    """Yield the wait after each event."""
    if (table := skipped("restarts", TITLE)) is not None:
        yield table
        return
    with loaded(3, 4, book_bits=9, announces=True) as load:
        paywall = Paywall(load)
        paywall.restart()
        waits = list(_rows(paywall))
    rows: list[tuple[Cell, ...]] = [(event, s, "met" if s <= BAR_S else "MISSED") for event, s in waits]
    yield Table(
        "restarts",
        TITLE,
        ("after", "seconds", f"bar {BAR_S} s"),
        tuple(rows),
        (f"Each sale follows its event at once. The load average was {os.getloadavg()[0]:.1f}.",),
        any(wait_s > BAR_S for _, wait_s in waits),
    )
