"""The rate of withdrawals with PostgreSQL as the client's state store, beside that without a store.

Each side has a cluster and a btcd of its own, and they take turns. This needs Linux.

There are five turns of 200 withdrawals from 16 callers, or of 10 from one. PostgreSQL and its synchronous replica
share the machine, and all commits go to a real disk under /var/tmp. A withdrawal waits for the store three times, so
a distant server adds at least three round trips. A replica on this machine left the ratio unchanged.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from worlds import btcd
from worlds.postgres import PROGRAMS, postgres

from bench.service import CALLERS, Exchange, Run, exchange
from bench.speed import BenchCluster, Row
from bench.table import Table

BAR = "ratio >= 0.8"
TURNS, COUNT = 5, 200

DISK = Path("/var/tmp")
"""Where all files go. TMPDIR is often in memory, where a durable commit costs nothing."""

Side = tuple[Exchange, btcd.Btcd]


def without_peers(name: str) -> Table | None:
    """Return the table of a skipped part if btcd or PostgreSQL is missing."""
    if PROGRAMS is not None and btcd.program().exists():
        return None
    return Table(name, f"Part {name}", ("result",), (("skipped: needs PostgreSQL and `make peers`",),))


def start_side(stack: ExitStack, root: Path, store: str) -> Side:
    """Start a cluster with its wallet service, and warm it up."""
    node = stack.enter_context(btcd.Btcd(root.with_suffix(".btcd"), btcd.FAUCET))
    node.mine(104)
    cluster = stack.enter_context(BenchCluster(root))
    side = stack.enter_context(exchange(cluster, node, store=store)), node
    turn(side, 20, CALLERS)
    return side


def turn(side: Side, count: int, callers: int) -> Run:
    """Measure withdrawals, and then make them final, so that this side rests during the other's turn."""
    program, node = side
    run = program.measure(count, callers=callers)
    node.mine(6)
    while count > 0:
        count -= sum(event["type"] == "payment.final" for event in program.events())
    return run


def row(name: str, sides: Sequence[Sequence[float]], bar: str = "") -> Row:
    """Return the medians of both sides and of their ratios. `bar` is like `ratio >= 4`."""
    ratios = [second / first for first, second in zip(*sides, strict=True) if first]
    ratio = median(ratios) if ratios else None
    if not bar:
        return name, *map(median, sides), ratio, None, None
    _, relation, limit = bar.split()
    is_met = ratio >= float(limit) if relation == ">=" else ratio <= float(limit)
    return name, *map(median, sides), ratio, bar, "met" if is_met else "MISSED"


def compare(name: str, sides: Sequence[Side], count: int, callers: int, bar: str = "") -> Iterator[Row]:
    """Yield the rate and the service's CPU time under one load. The order changes with each turn."""
    results: list[list[Run]] = [[], []]
    for number in range(TURNS):
        for side in (number % 2, 1 - number % 2):
            results[side].append(turn(sides[side], count, callers))
    yield row(f"{name}: a minute", [[run.per_minute for run in runs] for runs in results], bar)
    yield row(
        f"{name}: service CPU for each, ms", [[run.cpu_ms["service"] for run in runs] for runs in results]
    )


def tables() -> Iterator[Table]:
    """Yield the table of ratios."""
    if skipped := without_peers("store"):
        yield skipped
        return
    with postgres(DISK) as server, tempfile.TemporaryDirectory(dir=DISK) as folder, ExitStack() as stack:
        stores = {"plain": "", "stored": server.login("client")}
        sides = [start_side(stack, Path(folder, name), store) for name, store in stores.items()]
        rows = [*compare(f"{CALLERS} callers", sides, COUNT, CALLERS, BAR)]
        rows += compare("one at a time", sides, 10, 1)
        server.replica()
        rows += compare(f"{CALLERS} callers, with a replica", sides, COUNT, CALLERS)
    yield Table(
        name="store",
        title="Withdrawals over HTTP until their broadcast, with durable commits",
        columns=("withdrawals", "no store", "PostgreSQL", "ratio", "bar", "result"),
        rows=tuple(rows),
        has_failed=any(cells[-1] == "MISSED" for cells in rows),
    )
