"""The paywall of a 3-of-4: a flood of unpaid requests, receipts beside stored invoices, and checks of passes.

`ASSENT_BENCH_UNPAID` sets the requests of a flood and the checks, `ASSENT_BENCH_TURNS` the number of turns, and
`ASSENT_BENCH_BATCH` the receipts in a turn; the product of the last two can be 3,000. See also `metering.profiled`.

30 callers send 20,000 unpaid requests, each from a new connection and source address, first at the default limit on
invoices and then at a raised one. Stored invoices are timed afterwards, since their records would hide any growth.

At the default limit, the flood gets 176 invoices, adds at most 60 KiB to a process and nothing to the disk, and makes
checking a pass 9.65 times slower. Passes are also checked with the host and all members stopped, and need no SQL. A
program's challenge takes 3.0 ms of CPU, and a browser's page 5.7 times that, mostly for its QR code.
"""

from __future__ import annotations

import math
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import nullcontext, suppress
from functools import partial
from itertools import cycle, islice, repeat, takewhile
from pathlib import Path
from statistics import median
from typing import NamedTuple

from assent.demo.local_cluster import CLIENT, COORDINATOR
from bench.channel_load import CALLERS, Load, file_system, loaded, skipped
from bench.lightning.channels import BATCH, TURNS, Figures
from bench.lightning.paywall_load import PRICE_SATS, RAISED, Answers, Paywall
from bench.metering import cost_of, profiled
from bench.signers.process import resident_mib
from bench.table import Cell, Table
from cluster.features.channels.host import held_metadata

UNPAID = int(os.environ.get("ASSENT_BENCH_UNPAID", "20000"))

WARM_UP, WARM_UP_S = UNPAID * 3 // 4, 45
"""The least requests and time. They fill the caches of callers and invoices, and outlast a payment's writes.

The rate limit's table of 4,096 callers is first copied at its full size after about 12,300 requests.
"""

DISK_BAR_BYTES, MEMORY_BAR_KIB = 16_384, 1_024
"""For 20,000 requests, these are less than a byte on disk for each, and less than a hash in a Python list."""

WARM_UP_BAR_KIB = 8_192
"""This keeps the warm-up from hiding a large growth that has a bound."""

HOST = "coordinator and host"
METADATA_BAR_KIB = held_metadata.MAX_BYTES // 1024
"""The host may grow by this much more in all, for the metadata of unpaid invoices."""

IDLE_BYTES, IDLE_EVERY_S = 20_600, 20
"""An idle service too rewrites the channels' capacity, and the time at which it read the host's list.

This goes through a write-ahead log that SQLite reuses at 4 MB.
"""

SQL_NOISE = 500
"""The service's periodic work may differ by this many statements between two equal times."""

RATE_BAR = 0.8
SALES, LISTINGS = 3, 20
LIMITS = {"default": None, "raised": RAISED}


class Size(NamedTuple):
    """A party's resident memory, and the bytes of each of its files."""

    memory_kib: int
    files: Counter[Path]


def _say(progress: str) -> None:
    print(f"  {progress}", file=sys.stderr, flush=True)


def _verdict(is_met: bool) -> str:
    return "met" if is_met else "MISSED"


def _judged(
    name: str, title: str, columns: tuple[str, ...], rows: list[tuple[Cell, ...]], *notes: str
) -> Table:
    return Table(name, title, columns, tuple(rows), notes, any("MISSED" in row for row in rows))


def _sizes(load: Load) -> dict[str, Size]:
    cluster, pids = load.world.cluster, load.pids()

    def size(name: str, pid: int) -> Size:
        files = Counter[Path]()
        for file in (*cluster.datadir(name).rglob("*"), *cluster.root.glob(f"{name}.*")):
            with suppress(FileNotFoundError):  # a temporary file
                files[file.relative_to(cluster.root)] = file.stat().st_size
        return Size(round(1024 * resident_mib(pid)), files)

    return {
        "service": size(CLIENT, *pids["client"]),
        HOST: size(COORDINATOR, *pids["host"]),
        **{f"member {name}": size(name, cluster.running[name].pid) for name in cluster.nodes},
    }


def _warm_up(paywall: Paywall) -> list[dict[str, Size]]:
    cold, end_s = _sizes(paywall.load), time.monotonic() + WARM_UP_S
    paywall.ask(repeat("", WARM_UP), Answers())
    paywall.ask(takewhile(lambda _: time.monotonic() < end_s, repeat("")), Answers())
    return [cold, _sizes(paywall.load)]


def _flood(paywall: Paywall, limit: str) -> Table:
    """Measure growth without payments, whose records would hide it."""
    _say(f"{limit} limit, warming up")
    load, answers, sizes = paywall.load, Answers(), _warm_up(paywall)

    def work() -> None:
        for count in (UNPAID // 2, UNPAID - UNPAID // 2):
            _say(f"{limit} limit, {answers.statuses.total():,} of {UNPAID:,} unpaid requests")
            paywall.ask(repeat("", count), answers)
            sizes.append(_sizes(load))

    with profiled(load.pids(), f"paywall-{limit}"):
        cost = cost_of(load.pids(), work)
    invoices, refused = len(answers.macaroons), answers.statuses[429]
    if invoices + (0 if LIMITS[limit] else refused) != UNPAID:
        raise RuntimeError(f"{UNPAID:,} requests got {invoices:,} distinct invoices: {answers.statuses}")
    paywall.buy(answers)
    load.shop.follow(1)
    grown = [str(file) for name, size in sizes[1].items() for file in sizes[-1][name].files - size.files]
    idle = Counter(service=IDLE_BYTES * math.ceil(cost.seconds / IDLE_EVERY_S))
    return _judged(
        f"paywall_flood_{limit}",
        f"Growth during {UNPAID:,} unpaid requests at the {limit} limit, after a warm-up",
        (
            "process",
            "MiB cold",
            "MiB warm",
            "KiB more at half",
            "at the end",
            "disk bytes",
            "if idle",
            "flat",
        ),
        [
            (name, *_growth(idle[name], METADATA_BAR_KIB * (name == HOST), *(each[name] for each in sizes)))
            for name in sizes[0]
        ],
        f"{invoices:,} got distinct invoices, of which lnd then paid the oldest, and {refused:,} got 429.",
        f"{UNPAID / cost.seconds:,.0f} requests a second. CPU milliseconds for each: "
        + ", ".join(f"{role} {ms / UNPAID:.2f}" for role, ms in cost.cpu_ms.items()),
        f"Bars: {MEMORY_BAR_KIB:,} KiB of memory, {WARM_UP_BAR_KIB:,} in the warm-up, "
        f"and {DISK_BAR_BYTES:,} bytes more than if idle, logs included. "
        f"The host has {METADATA_BAR_KIB:,} KiB more in all, for metadata.",
        f"Files that grew: {', '.join(grown) or 'none'}.",
    )


def _growth(
    idle_bytes: int, metadata_kib: int, cold: Size, warm: Size, half: Size, end: Size
) -> tuple[Cell, ...]:
    more_kib = [size.memory_kib - warm.memory_kib for size in (half, end)]
    more_bytes = (end.files - warm.files).total()  # a file that shrinks offsets nothing
    excess_kib = max(0, warm.memory_kib - cold.memory_kib - WARM_UP_BAR_KIB)
    excess_kib += max(0, max(more_kib) - MEMORY_BAR_KIB)
    is_flat = excess_kib <= metadata_kib and more_bytes <= idle_bytes + DISK_BAR_BYTES
    return (
        cold.memory_kib / 1024,
        warm.memory_kib / 1024,
        *more_kib,
        more_bytes,
        idle_bytes,
        _verdict(is_flat),
    )


def _pages(paywall: Paywall) -> Table:
    """Compare a browser's page, and its question whether it has paid, with a program's challenge."""
    browser = "Accept: text/html,application/xhtml+xml\r\n"
    cookie = paywall.first_cookie(browser)
    callers = {"challenge": "", "page": browser, "poll": f"Cookie: {cookie}\r\nX-Assent-Invoice: 0\r\n"}
    count, rows, costs_ms = UNPAID // 10, [], []
    for name, paywall.headers in callers.items():
        _say(f"{count:,} of each {name}")
        paywall.ask(repeat("", count // 4), Answers())
        before, answers = _sizes(paywall.load)["service"], Answers()
        cost = cost_of(paywall.load.pids(), partial(paywall.ask, repeat("", count), answers))
        after = _sizes(paywall.load)["service"]
        if answers.statuses[409 if name == "poll" else 402] != count:
            raise RuntimeError(f"{name}: {answers.statuses}")
        costs_ms.append(cost.cpu_ms["client"] / count)
        growth = after.memory_kib - before.memory_kib, (after.files - before.files).total()
        rows.append((name, costs_ms[-1], costs_ms[-1] / costs_ms[0], *growth))
    paywall.headers = ""
    return Table(
        "paywall_pages",
        f"The service during {count:,} requests of each kind, at the raised limit",
        ("request", "CPU (ms)", "ratio", "KiB more", "disk bytes"),
        tuple(rows),
        (f"An idle service writes {IDLE_BYTES:,} bytes in {IDLE_EVERY_S} s.",),
    )


def _sale(paywall: Paywall) -> Figures:
    began_s = time.monotonic()
    invoice = paywall.load.shop.bill(PRICE_SATS)
    made_s = time.monotonic()
    paywall.load.be_paid([invoice])
    paid_s = time.monotonic()
    if not paywall.ask_once(paywall.passes[0]).statuses[200]:
        raise RuntimeError("a pass was refused")
    checked_s = time.monotonic()
    paywall.load.rest()
    return {
        "invoice made": made_s - began_s,
        "paid and booked": paid_s - made_s,
        "pass checked": checked_s - paid_s,
    }


def _meanwhile(paywall: Paywall, limit: str) -> Table:
    quiet: list[Figures] = []
    flooded: list[Figures] = []
    steps, rows = _sale(paywall), []  # loads the code
    for turn in range(TURNS):
        _say(f"{limit} limit, the shop's invoices, turn {turn + 1} of {TURNS}")
        for taken, setting in ((flooded, paywall.flooded), (quiet, nullcontext))[:: -1 if turn % 2 else 1]:
            with setting():
                taken.extend(_sale(paywall) for _ in range(SALES))
    for step in steps:
        quiet_ms, flooded_ms = ([1000 * sale[step] for sale in taken] for taken in (quiet, flooded))
        ratio = median(flooded_ms) / median(quiet_ms)
        rows.append((step, median(quiet_ms), median(flooded_ms), max(flooded_ms), ratio))
    return Table(
        f"paywall_shop_{limit}",
        f"The shop's stored invoices, and passes, while that flood goes on at the {limit} limit",
        ("step", "quiet (ms)", "flooded (ms)", "slowest (ms)", "ratio"),
        tuple(rows),
        (
            f"Medians of {TURNS} alternating turns of {SALES} invoices. All were paid; a failure ends the run.",
        ),
    )


def _batch(load: Load, sell: Callable[[], object], count: int) -> Figures:
    def work() -> None:
        sales = [load.pool.submit(sell) for _ in range(count)]
        try:
            load.shop.follow(count)
        finally:
            for sale in sales:
                sale.result()

    cost = cost_of(load.pids(), work)
    load.rest()
    return {"a second": count / cost.seconds, **{role: ms / count for role, ms in cost.cpu_ms.items()}}


def _receipts(paywall: Paywall) -> Table:
    load = paywall.load
    ways = {"stored": lambda: load.peer.settle(load.shop.bill(PRICE_SATS)), "paywall": paywall.buy}
    turns: dict[str, list[Figures]] = {way: [] for way in ways}
    for sell in ways.values():
        _batch(load, sell, CALLERS)
    with profiled(load.pids(), "paywall-receipts"):
        for turn in range(TURNS):
            _say(f"receipts, turn {turn + 1} of {TURNS}")
            for way in list(ways)[:: -1 if turn % 2 else 1]:
                turns[way].append(_batch(load, ways[way], BATCH))
    keys, pairs = tuple(turns["stored"][0]), list(zip(turns["paywall"], turns["stored"], strict=True))
    rates, *costs = ([public[key] / stored[key] for public, stored in pairs] for key in keys)
    return _judged(
        "paywall_receipts",
        f"Receipts of {PRICE_SATS:,} sat, from the request for an invoice to its event; CPU in milliseconds for each",
        ("invoices", *keys, f"bar {RATE_BAR}"),
        [
            *((way, *(median(each[key] for each in turns[way]) for key in keys), None) for way in ways),
            ("ratio", median(rates), *map(median, costs), _verdict(median(rates) >= RATE_BAR)),
        ],
        f"Medians of {TURNS} alternating turns of {BATCH:,} from {CALLERS} callers, at the raised limit.",
        f"The ratio of the rates was {min(rates):.2f} to {max(rates):.2f}. "
        f"All data is on {file_system(load.peer.root)}.",
    )


def _passes(paywall: Paywall) -> Table:
    _say("passes")
    load, answers, tally = paywall.load, Answers(), paywall.load.peer.root.with_name("sql")
    load.world.cluster.stop(COORDINATOR, *load.world.cluster.nodes)
    paywall.restart(sql_tally=tally)
    pids = {"client": [load.service_pid()]}

    def measure(work: Callable[[], object]) -> tuple[float, float, int, int]:
        before, cost = tally.stat().st_size, cost_of(pids, work)
        threads = tally.read_bytes()[before:].splitlines()
        return cost.seconds, cost.cpu_ms["client"], len(threads), sum(b"public" in name for name in threads)

    time.sleep(5)  # the service reads its databases as it starts
    checks = measure(partial(paywall.ask, islice(cycle(paywall.passes), UNPAID), answers))
    idle = measure(partial(time.sleep, checks[0]))
    listings = measure(lambda: [load.shop.call("GET", "/events?limit=1") for _ in range(LISTINGS)])
    forged = paywall.ask_once(f"{paywall.passes[0][:-64]}{bytes(32).hex()}")
    if answers.statuses[200] != UNPAID or forged.statuses[200] or listings[2] < LISTINGS:
        raise RuntimeError(
            f"passes got {answers.statuses}, a forged one {forged.statuses}; listings: {listings}"
        )
    return _judged(
        "paywall_passes",
        "Checking passes in a service that started after the host and all members had stopped",
        ("load", "seconds", "CPU (ms)", "SQL statements", "by the listener", "no database"),
        [
            (f"{UNPAID:,} checks", *checks, _verdict(checks[3] == 0 and checks[2] <= idle[2] + SQL_NOISE)),
            ("idle", *idle, None),
            (f"{LISTINGS} lists of events", *listings, None),
        ],
        f"{UNPAID / checks[0]:,.0f} checks a second, of {len(paywall.passes):,} paid passes, at the default limit.",
        f"Bar: no statement on the listener's thread, and on all threads at most {SQL_NOISE} more than when idle.",
        "The lists come from the private API, and show that reads are counted.",
    )


def tables() -> Iterator[Table]:
    """Yield the tables of both floods, of the receipts and of the passes."""
    if (table := skipped("paywall", "A paywall")) is not None:
        yield table
        return
    with loaded(3, 4, book_bits=12) as load:
        paywall = Paywall(load)
        for limit, per_second in LIMITS.items():
            paywall.restart(per_second)
            paywall.await_invoices()
            yield _flood(paywall, limit)
            yield _meanwhile(paywall, limit)
        yield _pages(paywall)
        yield _receipts(paywall)
        yield _passes(paywall)
