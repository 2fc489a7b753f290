"""What `assent balance` asks ElectrumX after a block while the wallet service runs, as a ratio to release 14."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from worlds import btcd
from worlds.core_double import CoreDouble
from worlds.electrum_meter import ElectrumMeter
from worlds.electrumx import ElectrumX, server

from assent.demo.local_cluster import CLIENT
from bench.dashboard import RELEASE_14
from bench.payments import Payer
from bench.release import ROOT, checked_out
from bench.speed import Row, Tree, TreeCluster, row_of, skipped
from bench.table import Table

TURNS = 3


def _requests(tree: Tree, node: btcd.Btcd, core: CoreDouble) -> Iterator[int]:
    """Yield the requests about addresses, by the command and the service, for one `balance` after each block."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        electrumx = stack.enter_context(ElectrumX(folder / "electrumx", core))
        meter = stack.enter_context(ElectrumMeter(electrumx.port))
        cluster = stack.enter_context(TreeCluster(tree, folder / "cluster"))
        payer = Payer(cluster, 0)
        payer.start()
        config = payer.datadir.config_file
        config.write_text(f"{config.read_text()}chain: {{kind: electrum, url: '{meter.url}'}}\n")
        cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()
        stack.callback(cluster.run, CLIENT, "stop")
        for _ in range(1 + TURNS):
            meter.address_requests = 0
            node.mine(1)
            electrumx.await_height(height := node("getblockcount"))
            if cluster.run(CLIENT, "balance").need()["height"] != height:
                raise RuntimeError("the balance is not that of the newest block")
            yield meter.address_requests


def _rows() -> Iterator[Row]:
    trees = Tree(checked_out(RELEASE_14)), Tree(ROOT)
    with (
        tempfile.TemporaryDirectory() as folder,
        btcd.Btcd(Path(folder) / "btcd") as node,
        CoreDouble(node) as core,
    ):
        node.mine(12)
        first, *later = zip(*(list(_requests(tree, node, core)) for tree in trees), strict=True)
    yield row_of("the first after the service's start", 1.0, [first])
    yield row_of("the most of the later ones", 0.0, [max(later, key=lambda pair: pair[1])])


def tables() -> Iterator[Table]:
    """Yield the table of ratios."""
    has_peers = btcd.program().exists() and server().exists()
    rows = tuple(_rows()) if has_peers else (skipped("assent balance", 0.0, "needs `make peers`"),)
    yield Table(
        name="electrum",
        title="Requests about addresses at ElectrumX, for a new wallet",
        columns=("assent balance", "release 14", "today", "ratio", "at most", "result"),
        rows=rows,
        has_failed=any(row[-1] != "met" for row in rows),
    )
