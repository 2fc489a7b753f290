"""Our CPU time for paying an offer of LDK, beside that for paying an invoice of the same node.

`ASSENT_BENCH_TURNS` sets the number of turns. See also `metering.profiled`.

The route has two lnd nodes, and fetching the offer's invoice counts. An offer takes 1.21 times the CPU of an invoice,
1.25 times with 6 at once, and 2.46 times with 20.
"""

from __future__ import annotations

import os
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from worlds.btcd import FAUCET, Btcd
from worlds.ldk import Ldk
from worlds.ldk_network import LdkNetwork, ldk_network, missing

from bench.channel_load import PAYMENT_SATS, Load, file_system, skipped, wallet_beside
from bench.lightning.channels import TURNS, Figures
from bench.metering import cost_of, profiled
from bench.table import Cell, Table
from cluster.features.channels.host.invoice_fetcher import BURST, PACE_MS

BAR = 1.5
LOADS = {"singles": (BURST, 1), f"{BURST} at once": (1, BURST), "20 at once": (1, 20)}
"""How often a turn pays, and how many payments it starts together."""

_TITLE = f"Paying LDK {PAYMENT_SATS:,} sat through two lnd nodes; CPU in milliseconds for each payment"
_KINDS, _ROLES, _MSAT = ("invoice", "offer"), ("client", "host", "members", "all"), 1000 * PAYMENT_SATS


def _turn(load: Load, net: LdkNetwork, groups: Sequence[Sequence[str]]) -> Figures:
    def work() -> None:
        for group in groups:
            load.pay(group)
            net.rest()

    cpu_ms, count = cost_of(load.pids(), work).cpu_ms, sum(map(len, groups))
    return {role: ms / count for role, ms in {**cpu_ms, "all": sum(cpu_ms.values())}.items()}


def _rows(load: Load, net: LdkNetwork, ldk: Ldk, name: str) -> Iterator[tuple[Cell, ...]]:
    offer, (times, size) = ldk.offer(_MSAT), LOADS[name]
    bills = {"invoice": lambda: ldk.invoice(_MSAT), "offer": lambda: offer}
    _turn(load, net, [[bill()] for bill in bills.values()])  # loads the code
    turns: dict[str, list[Figures]] = {kind: [] for kind in _KINDS}
    with profiled(load.pids(), f"offers-{name}"):
        for turn in range(TURNS):
            print(f"  {name}, turn {turn + 1} of {TURNS}", file=sys.stderr, flush=True)
            for kind in _KINDS[:: -1 if turn % 2 else 1]:
                groups = [[bills[kind]() for _ in range(size)] for _ in range(times)]
                time.sleep(BURST * PACE_MS / 1000)
                turns[kind].append(_turn(load, net, groups))
    for kind, taken in turns.items():
        yield f"{name}, {kind}", *(median(each[role] for each in taken) for role in _ROLES), None
    pairs = list(zip(turns["offer"], turns["invoice"], strict=True))
    ratios = [median(offered[role] / invoiced[role] for offered, invoiced in pairs) for role in _ROLES]
    yield f"{name}, ratio", *ratios, "met" if ratios[-1] <= BAR else "MISSED"


def tables() -> Iterator[Table]:
    """Yield the table of both costs and their ratio."""
    if (table := skipped("offers", _TITLE)) or missing():
        yield table or Table("offers", _TITLE, ("result",), ((f"skipped: {missing()}",),))
        return
    with ExitStack() as stack:
        parent = os.environ.get("TMPDIR", "/var/tmp")  # /tmp may be in memory
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent))).resolve()
        btcd = stack.enter_context(Btcd(root / "btcd", FAUCET, tls=True))
        btcd.mine(460)
        net = stack.enter_context(ldk_network(root, btcd))
        ldk = net.add_ldk(is_announced=False)
        load = stack.enter_context(wallet_beside(net.hub, "ours", 3, 4, book_bits=11))
        net.await_gossip(load.world)
        rows = tuple(row for name in LOADS for row in _rows(load, net, ldk, name))
        notes = (
            f"Medians of {TURNS} alternating turns of a 3-of-4, over HTTP. All data is on {file_system(root)}.",
            "An offer's cost includes fetching its invoice. BOLT 11 invoices are created beforehand.",
            f"Singles follow each other at once. After {BURST} requests to an offer, the host sends one every",
            f"{PACE_MS} ms, since lnd would drop the replies. Those payments share few commitments.",
        )
        yield Table("offers", _TITLE, ("load", *_ROLES, f"bar {BAR}"), rows, notes)
