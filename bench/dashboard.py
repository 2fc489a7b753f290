"""The CPU of the dashboard's overview after one deposit, by the length of the history and as a ratio to release 14."""

from __future__ import annotations

import json
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from worlds import btcd

from assent.demo.local_cluster import CLIENT, COORDINATOR
from bench.payments import Payer, with_histories
from bench.release import ROOT, checked_out
from bench.speed import Row, Tree, row_of, skipped
from bench.table import Table

RELEASE_14 = "23eea9fa"
COUNTS = 2_000, 20_000
TURNS = 3

Look = Callable[[], tuple[float, dict[str, object]]]


@contextmanager
def _dashboard(tree: Tree, payer: Payer) -> Iterator[Look]:
    """Open a dashboard on a copy of the client, so that each finds the deposits itself."""
    with tempfile.TemporaryDirectory() as folder:
        client = shutil.copytree(payer.cluster.datadir(CLIENT), Path(folder) / "client")
        command = [tree.root / ".venv/bin/python", "-P", ROOT / "bench/dashboard_rival.py", client]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, env=tree.environment, stdin=pipe, stdout=pipe, text=True) as process:

            def look() -> tuple[float, dict[str, object]]:
                print(file=process.stdin, flush=True)
                return json.loads(process.stdout.readline())

            yield look


def _turns(node: btcd.Btcd, payer: Payer, trees: list[Tree]) -> list[tuple[float, float]]:
    """Return both trees' milliseconds for the first reading, and after each deposit."""
    address = str(payer.cluster.run(CLIENT, "receive").need()["address"])
    pairs = []
    with ExitStack() as stack:
        looks = [stack.enter_context(_dashboard(tree, payer)) for tree in trees]
        for sats in range(50_000, 50_001 + TURNS):
            node.give(address, sats)
            node.mine(1)
            (old_ms, old), (new_ms, new) = (look() for look in looks)
            if new != old or new["entries"][0]["sats"] != sats:
                raise RuntimeError("the dashboards differ, or do not show the deposit")
            pairs.append((old_ms, new_ms))
    return pairs


def _rows() -> Iterator[Row]:
    trees = [Tree(checked_out(RELEASE_14)), Tree(ROOT)]
    with tempfile.TemporaryDirectory() as folder, with_histories(Path(folder), COUNTS) as (node, payers, _):
        for payer in payers:
            payer.cluster.stop(COORDINATOR, *payer.cluster.nodes)
        node.restart_faucet()
        few, many = (_turns(node, payer, trees) for payer in payers)
    yield row_of(f"first reading of {COUNTS[1]:,}: release 14, today", 1.5, many[:1])
    for count, pairs in zip(COUNTS, (few, many), strict=True):
        yield row_of(f"a deposit after {count:,}: release 14, today", 0.5, pairs[1:])
    growth = [(short[1], long[1]) for short, long in zip(few[1:], many[1:], strict=True)]
    yield row_of(f"a deposit today: after {COUNTS[0]:,}, after {COUNTS[1]:,}", 2.0, growth)


def tables() -> Iterator[Table]:
    """Yield the table of ratios."""
    rows = tuple(_rows()) if btcd.program().exists() else (skipped("a deposit", 2.0, "needs `make peers`"),)
    yield Table(
        name="dashboard",
        title="CPU of the dashboard's overview by the number of payments, in milliseconds",
        columns=("comparison", "first", "second", "ratio", "at most", "result"),
        rows=rows,
        has_failed=any(row[-1] != "met" for row in rows),
    )
