"""Memory and start-up cost of a member, the host and the wallet service, after few and after many channel payments.

All payments are real, half in each direction, and inside one window of the budget. `ASSENT_BENCH_CHANNEL_PAYMENTS`
sets their number.

The wallet is a 2-of-3, and nine payments in ten are too small for an output.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator
from statistics import median
from typing import NamedTuple

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from bench.channel_load import Load, loaded, skipped
from bench.service import cpu_ms
from bench.signers.process import resident_mib
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened

MANY = int(os.environ.get("ASSENT_BENCH_CHANNEL_PAYMENTS", "20000"))
FEW, AT_ONCE, TURNS = MANY // 10, 1_000, 3
DUST_SATS = 100
MEMORY_BAR, START_BAR = 1.2, 2.0

_TITLE = "Memory and start-up by the number of payments through a channel"


class Size(NamedTuple):
    """One process after some payments. A start loads `standing` of the records in its log of `log_mib`."""

    running_mib: float
    start_ms: float
    started_mib: float
    standing: int
    log_mib: float


def exchange(load: Load, count: int) -> None:
    """Make `count` payments. One in ten has an output in the commitments, since those take twice the time."""
    for done in range(0, count // 2, AT_ONCE):
        each_way = min(AT_ONCE, count // 2 - done)
        large = each_way // 10
        theirs, ours = (
            [*load.bills(payee, each_way - large, DUST_SATS), *load.bills(payee, large)]
            for payee in (load.peer, load.shop)
        )
        load.trade(theirs, ours)
        print(f"  {2 * (done + each_way):,} of {count:,}", file=sys.stderr, flush=True)
    load.check_balance()


def sizes(load: Load) -> dict[str, Size]:
    """Measure each role. The member whose memory is read never restarts, so another one does."""
    cluster, pids = load.world.cluster, load.pids()
    running = {role: resident_mib(listed[0]) for role, listed in pids.items()}
    time.sleep(2)  # a snapshot that is due is written when a process is idle

    def start_service() -> None:
        cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()

    last = cluster.nodes[-1]
    parties = {
        "members": (last, lambda: cluster.stop(last), lambda: cluster.start(last)),
        "host": (COORDINATOR, lambda: cluster.stop(COORDINATOR), lambda: cluster.start(COORDINATOR)),
        "client": (CLIENT, lambda: cluster.run(CLIENT, "stop").need(), start_service),
    }
    measured = {role: Size(running[role], *_restarts(load, role, *party)) for role, party in parties.items()}
    load.world.returns_to(load.peer, load.channel)
    return measured


def _restarts(
    load: Load, role: str, name: str, stop: Callable[[], object], start: Callable[[], object]
) -> tuple[float, float, int, float]:
    datadir, starts = DataDir(load.world.cluster.datadir(name), NETWORK), []
    for _ in range(TURNS):
        stop()
        with opened(datadir) as party:
            standing = sum(1 for _ in party.store.standing())
        start()
        pid = load.pids()[role][-1]
        starts.append((cpu_ms(pid), resident_mib(pid)))
    return *map(median, zip(*starts, strict=True)), standing, datadir.database.stat().st_size / 2**20


def _is_flat(few: Size, many: Size) -> bool:
    memory = max(many.running_mib / few.running_mib, many.started_mib / few.started_mib)
    return memory <= MEMORY_BAR and many.start_ms <= START_BAR * few.start_ms


def tables() -> Iterator[Table]:
    """Yield the table of each role's size after `FEW` and `MANY` payments."""
    if (table := skipped("channel-growth", _TITLE)) is not None:
        yield table
        return
    with loaded(2, 3, book_bits=max(10, (MANY // 4).bit_length())) as load:
        exchange(load, FEW)
        few = sizes(load)
        exchange(load, MANY - FEW)
        many = sizes(load)
    rows = []
    for role, name in (("members", "a member"), ("host", "the host"), ("client", "the wallet service")):
        rows.append((name, FEW, *few[role], None))
        rows.append((name, MANY, *many[role], "met" if _is_flat(few[role], many[role]) else "MISSED"))
    yield Table(
        name="channel-growth",
        title=_TITLE,
        columns=(
            *("process", "payments", "MiB running", "start (ms of CPU)", "MiB started"),
            *("records loaded", "log (MiB)", "flat"),
        ),
        rows=tuple(rows),
        notes=(f"Bars: at most {MEMORY_BAR} times the memory, and {START_BAR:g} times the CPU of a start.",),
        has_failed=not _is_flat(few["members"], many["members"]),
    )
