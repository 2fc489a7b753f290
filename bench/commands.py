"""Compares the CPU of everyday commands, most of which is imports, and of the demo with release 14."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from worlds import btcd

from assent.demo.local_cluster import CLIENT
from bench.release import ROOT, checked_out
from bench.speed import Row, Tree, TreeCluster, children_cpu_ms, compare, demo, payer, skipped
from bench.table import Table

RELEASE_14 = "23eea9fa"
TURNS = 15
PAY_BAR, DEMO_BAR = 0.9, 0.667
QUERIES = (("home", "pending", 0.5), ("home", "status", 0.65), (CLIENT, "balance", 0.8))
"""The party that runs each command, and the highest ratio that the command may have."""


def cpu_ms(cluster: TreeCluster, party: str, command: str) -> float:
    return children_cpu_ms(lambda: cluster.run(party, command).need())


def commands(trees: Sequence[Tree], folder: Path) -> Iterator[Row]:
    if not btcd.program().exists():
        yield skipped("the commands", PAY_BAR, "needs `make peers`")
        return
    with ExitStack() as stack:
        node = stack.enter_context(btcd.Btcd(folder / "btcd", btcd.FAUCET))
        node.mine(104)
        clusters = [stack.enter_context(TreeCluster(tree, folder / str(i))) for i, tree in enumerate(trees)]
        yield compare("assent pay", PAY_BAR, [payer(cluster, node) for cluster in clusters], turns=TURNS)
        for party, command, bar in QUERIES:
            sides = [partial(cpu_ms, cluster, party, command) for cluster in clusters]
            yield compare(f"assent {command}", bar, sides, turns=TURNS)


def tables() -> Iterator[Table]:
    """Yield one table, with a row for each command."""
    trees = (Tree(checked_out(RELEASE_14)), Tree(ROOT))
    for tree in trees:
        tree.compile()
    with tempfile.TemporaryDirectory() as folder:
        rows = (*commands(trees, Path(folder)), *demo(trees, Path(folder), bar=DEMO_BAR, turns=2))
    yield Table(
        name="commands",
        title=f"CPU against release 14 ({RELEASE_14}), in milliseconds",
        columns=("work", "baseline", "today", "ratio", "at most", "result"),
        rows=rows,
        has_failed=any(row[-1] == "MISSED" for row in rows),
    )
