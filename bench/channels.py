"""Payments through a channel between a 3-of-4 and lnd: their rate and our CPU time, beside lnd paying lnd.

`ASSENT_BENCH_BATCH` sets the number of payments in each direction's batch.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import median

from nacl.signing import SigningKey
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
from bench.measure import interleaved
from bench.service import cpu_ms
from bench.table import Cell, Table

BATCH, SINGLES = int(os.environ.get("ASSENT_BENCH_BATCH", "450")), 10
AIM_PER_S, AIM_MS = 50, 120
IDLE_S, AFTER_SINGLE_S = 4.0, 1.3
"""A single payment is over a second after its last HTLC, when the last revocation has been counted."""

_TITLE = f"Payments of {PAYMENT_SATS:,} sat through a channel; CPU in milliseconds for each"


@dataclass
class Cost:
    """The seconds that some work took, and the CPU milliseconds of each role."""

    seconds: float
    cpu_ms: dict[str, float]

    def each(self, count: float, idle: Cost | None = None) -> dict[str, float]:
        """Return the CPU time for one of `count`, less what idling would have taken."""
        share = 0 if idle is None else self.seconds / idle.seconds
        return {
            role: (ms - (share and share * idle.cpu_ms[role])) / count for role, ms in self.cpu_ms.items()
        }


class Meter:
    """Measures the CPU time of all processes. `lnd` is the peer, or both lnds when they pay each other."""

    def __init__(self, pids: Mapping[str, Sequence[int]]) -> None:
        self._pids = pids

    def cost(self, what: str, work: Callable[[], object]) -> Cost:
        print(f"  {what}", file=sys.stderr, flush=True)
        before, began = self._read(), time.monotonic()
        work()
        seconds, after = time.monotonic() - began, self._read()
        return Cost(seconds, {role: after[role] - before[role] for role in after})

    def _read(self) -> dict[str, float]:
        return {role: sum(map(cpu_ms, pids)) for role, pids in self._pids.items()}


def _row(
    what: str, per_s: float | None, wait_ms: float | None, each: Mapping[str, float]
) -> tuple[Cell, ...]:
    ours = [each.get(role) for role in ("client", "host", "members")]
    return what, per_s, wait_ms, *ours, None if None in ours else sum(ours), each["lnd"]


def _batch(
    meter: Meter, what: str, invoices: Sequence[str], pay: Callable, rest: Callable
) -> tuple[Cell, ...]:
    cost = meter.cost(what, lambda: (pay(invoices), rest()))
    return _row(what, len(invoices) / cost.seconds, None, cost.each(len(invoices)))


def _singles(
    meter: Meter, idle: Cost, what: str, invoices: Sequence[str], pay: Callable, rest: Callable
) -> tuple[Cell, ...]:
    waits_ms = []

    def work() -> None:
        for invoice in invoices:
            began = time.monotonic()
            pay([invoice])
            waits_ms.append(1000 * (time.monotonic() - began))
            rest()

    cost = meter.cost(what, work)
    return _row(what, None, median(waits_ms), cost.each(len(invoices), idle))


def our_rows(load: Load) -> Iterator[tuple[Cell, ...]]:
    """Yield the rows of payments between the wallet and lnd."""
    peer, shop = load.peer, load.shop
    meter = Meter({**load.pids(), "lnd": [peer.process.pid]})
    load.pay(load.bills(peer, CALLERS))  # loads the code, and upgrades the log
    load.be_paid(load.bills(shop, CALLERS))
    load.rest()
    yield _batch(meter, "we pay, in a batch", load.bills(peer, BATCH), load.pay, load.rest)
    ours: list[str] = []
    cost = meter.cost("we create invoices", lambda: ours.extend(load.bills(shop, BATCH + SINGLES)))
    yield _row("we create invoices", len(ours) / cost.seconds, None, cost.each(len(ours)))
    yield _batch(meter, "we are paid, in a batch", ours[SINGLES:], load.be_paid, load.rest)

    def rest() -> None:
        load.rest()
        time.sleep(AFTER_SINGLE_S)

    theirs = load.bills(peer, SINGLES)
    rest()
    idle = meter.cost("idle", lambda: time.sleep(IDLE_S))
    yield _singles(meter, idle, "we are paid, singly", ours[:SINGLES], load.be_paid, rest)
    yield _singles(meter, idle, "we pay, singly", theirs, load.pay, rest)
    yield _row("idle, for each second", None, None, idle.each(idle.seconds))
    load.check_balance()


def lnd_rows(load: Load) -> Iterator[tuple[Cell, ...]]:
    """Yield the rows of the peer's payments to a second lnd, through a channel of the same type."""
    payer = load.peer
    with KeptLnd(payer.root.with_name("second"), payer.btcd) as payee:
        payer.fund(2 * CHANNEL_SATS)
        payer.connect(payee)
        confirm(payer.btcd, payer.begin_channel(payee.key, CHANNEL_SATS, commitment_type="TAPROOT"), 6)
        payer.await_channel(payee)
        meter = Meter({"lnd": [payer.process.pid, payee.process.pid]})

        def pay(invoices: Sequence[str]) -> None:
            list(load.pool.map(payer.settle, invoices))

        pay(load.bills(payee, CALLERS))
        yield _batch(meter, "lnd to lnd, in a batch", load.bills(payee, BATCH), pay, load.rest)
        idle = meter.cost("idle", lambda: time.sleep(1))
        yield _singles(meter, idle, "lnd to lnd, singly", load.bills(payee, SINGLES), pay, load.rest)


def _result(row: tuple[Cell, ...]) -> str | None:
    what, per_s, *_, ours_ms, _ = row
    if not what.startswith(("we pay", "we are paid")):
        return None
    return "met" if (ours_ms <= AIM_MS if per_s is None else per_s >= AIM_PER_S) else "MISSED"


def tables() -> Iterator[Table]:
    """Yield the table of rates and CPU times."""
    if (table := skipped("channels", _TITLE)) is not None:
        yield table
        return
    with loaded(3, 4, book_bits=10 + (BATCH // 1_000).bit_length()) as load:
        rows, disk = [*our_rows(load), *lnd_rows(load)], file_system(load.peer.root)
    key = SigningKey.generate()
    verify = partial(key.verify_key.verify, key.sign(b""))
    verify_us = interleaved({"verify": lambda: verify}, turns=2_000)["verify"]
    yield Table(
        name="channels",
        title=_TITLE,
        columns=("load", "a second", "wait (ms)", "client", "host", "4 members", "all ours", "lnd", "aim"),
        rows=tuple((*row, _result(row)) for row in rows),
        notes=(
            f"Aims: {AIM_PER_S} a second each way in batches, and {AIM_MS} ms of all our CPU for a single payment.",
            f"Batches have {BATCH:,} payments from {CALLERS} callers. All data is on {disk}.",
            f"For scale, this machine verifies an Ed25519 signature in {verify_us:.0f} microseconds.",
        ),
    )
