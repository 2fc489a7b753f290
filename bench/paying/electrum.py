"""What `assent balance` asks ElectrumX after a block while the wallet service runs.

A new wallet's first command causes 2,000 requests about addresses. A later one causes none, or at most 3 after a
deposit.
"""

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
from bench.paying.payments import Payer
from bench.speed import BenchCluster
from bench.table import Table

TURNS = 3


def _requests(node: btcd.Btcd, core: CoreDouble) -> Iterator[int]:
    """Yield the requests about addresses, by the command and the service, for one `balance` after each block."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        electrumx = stack.enter_context(ElectrumX(folder / "electrumx", core))
        meter = stack.enter_context(ElectrumMeter(electrumx.port))
        cluster = stack.enter_context(BenchCluster(folder / "cluster"))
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


def tables() -> Iterator[Table]:
    """Yield the table of requests. It fails if a later `balance` causes any."""
    title = "Requests about addresses at ElectrumX, for a new wallet"
    if not (btcd.program().exists() and server().exists()):
        yield Table("electrum", title, ("result",), (("skipped: needs `make peers`",),), has_failed=True)
        return
    with (
        tempfile.TemporaryDirectory() as folder,
        btcd.Btcd(Path(folder) / "btcd") as node,
        CoreDouble(node) as core,
    ):
        node.mine(12)
        first, *later = _requests(node, core)
    rows = ("the first after the service's start", first), ("the most of the later ones", max(later))
    yield Table("electrum", title, ("assent balance", "requests"), rows, has_failed=any(later))
