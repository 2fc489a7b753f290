"""The CPU of the dashboard's overview after one deposit, by the length of the history.

On two Xeon cores it takes 96 ms with 2,000 payments, and 131 ms with 20,000, whose first reading takes 13.2 s.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from worlds import btcd

from assent.demo.local_cluster import CLIENT, COORDINATOR
from assent.events import ignore
from assent.ui.dashboard import Dashboard
from bench.paying.payments import Payer, with_histories
from bench.speed import Row, row_of, skipped
from bench.table import Table

COUNTS = 2_000, 20_000
TURNS = 3


def _overviews_ms(node: btcd.Btcd, payer: Payer) -> Iterator[float]:
    """Yield the CPU time of the page's four acts, for the first reading and after each deposit."""
    address = str(payer.cluster.run(CLIENT, "receive").need()["address"])
    dashboard = Dashboard(payer.datadir, ignore)
    month = time.strftime("%Y-%m-%d", time.gmtime(time.time() - 29 * 86_400))
    acts = (
        {"act": "holdings", "fresh": True},
        {"act": "balances"},
        {"act": "history", "first": month},
        {"act": "history"},
    )
    for sats in range(50_000, 50_001 + TURNS):
        node.give(address, sats)
        node.mine(1)
        started_s = time.process_time()
        replies = [dashboard.act({"wallet": "bench", **act})["reply"] for act in acts]
        yield 1000 * (time.process_time() - started_s)
        if replies[-1]["entries"][0]["sats"] != sats:
            raise RuntimeError("the dashboard does not show the deposit")


def _rows() -> Iterator[Row]:
    with tempfile.TemporaryDirectory() as folder, with_histories(Path(folder), COUNTS) as (node, payers, _):
        for payer in payers:
            payer.cluster.stop(COORDINATOR, *payer.cluster.nodes)
        node.restart_faucet()
        first, *later = zip(*(list(_overviews_ms(node, payer)) for payer in payers), strict=True)
    yield "the first reading", *first, None, None, None
    yield row_of("after a deposit", 2.0, later)


def tables() -> Iterator[Table]:
    """Yield the table of ratios."""
    rows = tuple(_rows()) if btcd.program().exists() else (skipped("a deposit", 2.0, "needs `make peers`"),)
    yield Table(
        name="dashboard",
        title="CPU of the dashboard's overview by the number of payments, in milliseconds",
        columns=("overview", *(f"{count:,}" for count in COUNTS), "ratio", "at most", "result"),
        rows=rows,
        has_failed=rows[-1][-1] != "met",
    )
