"""A forward through a 3-of-4 between two lnds, beside one through a third lnd, and beside our receipt and payment.

`ASSENT_BENCH_TURNS` sets the number of turns, which can be 10.

A single forward of 5,000 sat takes 270 ms of CPU in our six processes, and 53 ms at lnd. With 8 at once, each takes
43 and 12 ms. More at once save almost nothing, because only 8 forwards are open at a time.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from statistics import median

from worlds.forwarding_lnd import Between, hint
from worlds.lnd import confirm

from bench.channel_load import (
    CALLERS,
    CHANNEL_SATS,
    PAYMENT_SATS,
    KeptLnd,
    Load,
    file_system,
    loaded,
    skipped,
)
from bench.metering import Pids, cost_of
from bench.table import Cell, Table
from lightning.log.state import MAX_FORWARDS

TURNS, BAR = int(os.environ.get("ASSENT_BENCH_TURNS", "3")), 1.2

ROUNDS = {1: 6, MAX_FORWARDS: 3, CALLERS: 2}
"""How often a turn starts each number of payments at once."""

_TITLE = f"Forwards of {PAYMENT_SATS:,} sat; CPU in milliseconds for each"


@dataclass(frozen=True)
class _Way:
    bill: Callable[[int], str]
    pay: Callable[[Sequence[str]], object]
    pids: Pids


def _link(funder: KeptLnd, other: KeptLnd) -> int:
    """Open a channel of our type, and return its short id."""
    funder.fund(2 * CHANNEL_SATS)
    funder.connect(other)
    confirm(funder.btcd, txid := funder.begin_channel(other.key, CHANNEL_SATS, commitment_type="TAPROOT"), 6)
    funder.await_channel(other)
    return int(funder.channel(txid)["chan_id"])


@contextmanager
def _ways(load: Load) -> Iterator[dict[str, _Way]]:
    """Give the peer two private routes to a payee. Each invoice names one."""
    payer, world = load.peer, load.world
    with (
        KeptLnd(payer.root.with_name("middle"), payer.btcd) as middle,
        KeptLnd(payer.root.with_name("payee"), payer.btcd) as payee,
    ):
        _link(payer, middle)
        by_lnd = hint(middle.key, _link(middle, payee))
        payee.fund(2 * CHANNEL_SATS)
        world.run("deal", "--bits", "12").need()
        channel = world.accept_from(payee, CHANNEL_SATS, CHANNEL_SATS // 2)
        by_us = Between(world, {payer: load.channel, payee: channel}).allow().hint(payee)

        def pay(invoices: Sequence[str]) -> None:
            list(load.pool.map(lambda invoice: payer.settle(invoice, fee_limit_sat=100), invoices))

        yield {
            "receipt": _Way(load.shop.bill, load.be_paid, load.pids()),
            "payment": _Way(payer.bill, load.pay, load.pids()),
            "forward": _Way(lambda sats: payee.bill(sats, route_hints=by_us), pay, load.pids()),
            "lnd's forward": _Way(
                lambda sats: payee.bill(sats, route_hints=by_lnd), pay, {"lnd": [middle.process.pid]}
            ),
        }


def _cpu_ms(load: Load, way: _Way, size: int, rounds: int) -> float:
    batches = [list(load.pool.map(way.bill, [PAYMENT_SATS] * size)) for _ in range(rounds)]
    cost = cost_of(way.pids, lambda: [(way.pay(invoices), load.rest()) for invoices in batches])
    return sum(cost.cpu_ms.values()) / (size * rounds)


def _row(load: Load, ways: dict[str, _Way], size: int) -> tuple[Cell, ...]:
    turns = []
    for turn in range(TURNS):
        print(f"  {size} at once, turn {turn + 1} of {TURNS}", file=sys.stderr, flush=True)
        names = list(ways)[:: -1 if turn % 2 else 1]
        turns.append({name: _cpu_ms(load, ways[name], size, ROUNDS[size]) for name in names})
    ratios = [it["forward"] / (it["receipt"] + it["payment"]) for it in turns]
    costs = (median(turn[name] for turn in turns) for name in ways)
    return (
        size,
        *costs,
        median(ratios),
        min(ratios),
        max(ratios),
        "met" if median(ratios) <= BAR else "MISSED",
    )


def tables() -> Iterator[Table]:
    """Yield the table of the costs and their ratio."""
    if (table := skipped("forwards", _TITLE)) is not None:
        yield table
        return
    with loaded(3, 4, book_bits=12) as load, _ways(load) as ways:
        for way in ways.values():
            _cpu_ms(load, way, 2, 1)
        notes = (
            f"Medians of {TURNS} alternating turns of a 3-of-4. All data is on {file_system(load.peer.root)}.",
            "Ours is the CPU of the service, the host and all members. lnd's is that of the middle node alone.",
            f"The ratio is our forward to our receipt plus our payment. Only {MAX_FORWARDS} forwards are open at once.",
        )
        columns = "at once", *ways, "ratio", "least", "most", f"bar {BAR}"
        yield Table("forwards", _TITLE, columns, tuple(_row(load, ways, size) for size in ROUNDS), notes)
