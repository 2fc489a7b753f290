"""Payments through a channel between a 3-of-4 and lnd, beside lnd paying lnd, and idling.

`python -m bench channels:ROW,ROW` measures only some of `ROWS`. `ASSENT_BENCH_TURNS` sets the number of turns, and
`ASSENT_BENCH_BATCH` the payments in a batch; their product can be 3,000. See also `metering.profiled`.

The members have anchor files and the ready policy. In each turn, a program makes four single payments over HTTP, two
seconds apart, and a batch of 300 from 30 callers. The invoices are created beforehand.

The aim for a single payment is twice lnd's CPU, which it misses. An outgoing one takes 70 messages between the host
and the members, and 38 commits. The members use half of the CPU, and the host and the wallet service a quarter each.
In a batch, a payment takes 33 ms of CPU, a receipt 20 and lnd's 25. On two Intel Xeon cores, batches reach only 0.51
and 0.62 of lnd's rate.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from statistics import median

from worlds.lnd import confirm

from bench.channel_load import (
    CALLERS,
    CHANNEL_SATS,
    PAYMENT_SATS,
    KeptLnd,
    Load,
    Shop,
    file_system,
    loaded,
    skipped,
)
from bench.metering import Pids, cost_of, profiled
from bench.table import Cell, Table

ROWS = ("singles", "batches", "idle")
TURNS = int(os.environ.get("ASSENT_BENCH_TURNS", "5"))
BATCH, SINGLES, APART_S = int(os.environ.get("ASSENT_BENCH_BATCH", "300")), 4, 2.0

AFTER_SINGLES_S = 5.0
"""How long idling is measured after singles. Each node sends one heartbeat in this time."""

SETTLE_S, IDLE_S = 40, 40
"""The last entry follows a payment after 30 s, and the service asks the host every 20 s."""

CPU_BARS = {"singles": {"out": 3.5, "in": 2.5}, "batches": {"out": 1.5, "in": 1.0}}
RATE_AIM = 0.8

_TITLE = f"Payments of {PAYMENT_SATS:,} sat through a channel; CPU in milliseconds for each"
_ROLES, _LND, _NET = ("client", "host", "members"), "lnd to lnd", "less idle"

Figures = dict[str, float]
Turns = dict[str, list[Figures]]
"""The figures of each turn, by the name of the direction."""


@dataclass(frozen=True)
class Direction:
    """Who is paid and how, and the processes whose CPU time counts."""

    name: str
    payee: KeptLnd | Shop
    pay: Callable[[Sequence[str]], object]
    pids: Pids


@contextmanager
def _directions(load: Load) -> Iterator[list[Direction]]:
    """Give the peer a channel of the same type to a second lnd, and pay once in every direction."""
    peer = load.peer
    with KeptLnd(peer.root.with_name("second"), peer.btcd) as second:
        peer.fund(2 * CHANNEL_SATS)
        peer.connect(second)
        confirm(peer.btcd, peer.begin_channel(second.key, CHANNEL_SATS, commitment_type="TAPROOT"), 6)
        peer.await_channel(second)
        both = {"lnd": [peer.process.pid, second.process.pid]}
        directions = [
            Direction("out", peer, load.pay, load.pids()),
            Direction(_LND, second, lambda invoices: list(load.pool.map(peer.settle, invoices)), both),
            Direction("in", load.shop, load.be_paid, load.pids()),
        ]
        for direction in directions:
            direction.pay(load.bills(direction.payee, CALLERS))
        load.rest()
        yield directions


def _each(cpu_ms: Figures, count: int) -> Figures:
    return {role: ms / count for role, ms in {**cpu_ms, "all": sum(cpu_ms.values())}.items()}


def _singles(load: Load, direction: Direction) -> Figures:
    (first, *invoices), waits_s = load.bills(direction.payee, 1 + SINGLES), []

    def pay(invoice: str) -> None:
        began_s = time.monotonic()
        direction.pay([invoice])
        waits_s.append(time.monotonic() - began_s)
        time.sleep(max(0.0, APART_S - waits_s[-1]))

    pay(first)  # every measured payment follows another
    cost = cost_of(direction.pids, lambda: list(map(pay, invoices)))
    idle = cost_of(direction.pids, lambda: time.sleep(AFTER_SINGLES_S))
    net_ms = sum(cost.cpu_ms.values()) - sum(idle.cpu_ms.values()) * cost.seconds / idle.seconds
    return {**_each(cost.cpu_ms, SINGLES), _NET: net_ms / SINGLES, "wait (ms)": 1000 * median(waits_s[1:])}


def _batch(load: Load, direction: Direction) -> Figures:
    invoices = load.bills(direction.payee, BATCH)
    cost = cost_of(direction.pids, lambda: (direction.pay(invoices), load.rest()))
    return {**_each(cost.cpu_ms, BATCH), "a second": BATCH / cost.seconds}


def _alternate(load: Load, directions: Sequence[Direction], row: str) -> Turns:
    turns: Turns = {direction.name: [] for direction in directions}
    with profiled(load.pids(), row):
        for turn in range(TURNS):
            print(f"  {row}, turn {turn + 1} of {TURNS}", file=sys.stderr, flush=True)
            for direction in directions[:: -1 if turn % 2 else 1]:
                turns[direction.name].append((_singles if row == "singles" else _batch)(load, direction))
    return turns


def _costs(measured: dict[str, Turns], disk: str) -> Table:
    columns = ("a second", "wait (ms)", *_ROLES, "all", _NET)
    rows = (
        (
            f"{row}, {name}",
            *(median(turn[key] for turn in taken) if key in taken[0] else None for key in columns),
        )
        for row, turns in measured.items()
        for name, taken in turns.items()
    )
    notes = (
        f"Medians of {TURNS} alternating turns of a 3-of-4. All data is on {disk}. Invoices are created beforehand.",
        f"A turn has {SINGLES} singles, {APART_S:g} s apart, whose CPU includes the time between them.",
        f"'{_NET}' subtracts for that time what the same processes used per second in the next {AFTER_SINGLES_S:g} s.",
        f"A batch has {BATCH:,} payments from {CALLERS} callers.",
    )
    return Table("channels", _TITLE, ("load", *columns), tuple(rows), notes)


def _ratio(what: str, turns: Turns, name: str, key: str, bar: float) -> tuple[Cell, ...]:
    ratios = [ours[key] / lnds[key] for ours, lnds in zip(turns[name], turns[_LND], strict=True)]
    is_met = median(ratios) <= bar if key in ("all", _NET) else median(ratios) >= bar
    return f"{what}, {name}", median(ratios), min(ratios), max(ratios), bar, "met" if is_met else "MISSED"


def _ratios(measured: dict[str, Turns]) -> Table:
    rows = [
        _ratio(f"CPU of {row}", turns, name, "all", bar)
        for row, turns in measured.items()
        for name, bar in CPU_BARS[row].items()
    ]
    if singles := measured.get("singles"):
        bars = CPU_BARS["singles"].items()
        rows += (_ratio(f"CPU of singles {_NET}", singles, name, _NET, bar) for name, bar in bars)
    if batches := measured.get("batches"):
        rows += (_ratio("rate of batches", batches, name, "a second", RATE_AIM) for name in ("out", "in"))
    title = "Our six processes, as a ratio to both lnds in the same turn"
    return Table("channel_ratios", title, ("figure", "median", "least", "most", "bar", "result"), tuple(rows))


def _idle(load: Load) -> Table:
    print("  idle", file=sys.stderr, flush=True)
    load.pay(load.bills(load.peer, 1))
    load.be_paid(load.bills(load.shop, 1))
    time.sleep(SETTLE_S)
    with profiled(load.pids(), "idle"):
        cost = cost_of(load.pids(), lambda: time.sleep(IDLE_S))
    return Table(
        "channel_idle",
        "Idle with a channel, for each second",
        ("process", "wake-ups", "CPU (ms)"),
        tuple(
            (role, cost.wakeups[role] / cost.seconds, cost.cpu_ms[role] / cost.seconds)
            for role in load.pids()
        ),
        ("On regtest, new blocks are looked for each second.",),
    )


def tables(rows: Sequence[str] = ROWS) -> Iterator[Table]:
    """Yield the tables of the costs, of their ratios to lnd's, and of idling."""
    if (table := skipped("channels", _TITLE)) is not None:
        yield table
        return
    with loaded(3, 4, book_bits=12) as load:
        if paying := [row for row in CPU_BARS if row in rows]:
            with _directions(load) as directions:
                measured = {row: _alternate(load, directions, row) for row in paying}
            load.check_balance()
            yield _costs(measured, file_system(load.peer.root))
            yield _ratios(measured)
        if "idle" in rows:
            yield _idle(load)
