"""The CPU of everyday commands, most of which is imports, and of the demo.

A 2-of-3 runs with btcd. Each figure is the median of 15 turns, or of two for the demo, which takes 19 s on two Xeon
cores.
"""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median

from worlds import btcd

from assent.demo.local_cluster import CLIENT, program
from bench.living import FRIEND
from bench.service import start_with_wallet
from bench.speed import BenchCluster, Row, children_cpu_ms
from bench.table import Table

TURNS, DEMO_TURNS = 15, 2
QUERIES = (("home", "pending"), ("home", "status"), (CLIENT, "balance"))
"""Each command, after the party that runs it."""


def _pay_ms(cluster: BenchCluster, node: btcd.Btcd, amount_sats: int) -> float:
    """Mine a block, and then pay a Taproot address."""

    def run() -> None:
        words = ("pay", FRIEND, f"{amount_sats}sat", "--fee", "2sat/vB", "--wait", "1s")
        txid = cluster.run(CLIENT, *words, passphrase=True).need()["txid"]
        if node("getrawmempool") != [txid]:
            raise RuntimeError(f"btcd did not accept the payment {txid}")

    node.mine(1)
    return children_cpu_ms(run)


def _query_ms(cluster: BenchCluster, party: str, command: str) -> float:
    return children_cpu_ms(lambda: cluster.run(party, command).need())


def _commands(folder: Path) -> Iterator[Row]:
    if not btcd.program().exists():
        yield "the commands", "skipped: needs `make peers`"
        return
    with btcd.Btcd(folder / "btcd", btcd.FAUCET) as node, BenchCluster(folder / "cluster") as cluster:
        node.mine(104)
        start_with_wallet(cluster)
        node.give(str(cluster.run(CLIENT, "receive").need()["address"]), 100_000_000)
        config = cluster.datadir(CLIENT) / "regtest" / "config.yaml"
        config.write_text(f"{config.read_text()}chain: {node.where}\n")
        yield "assent pay", median(_pay_ms(cluster, node, 100_000 + turn) for turn in range(TURNS))
        for party, command in QUERIES:
            yield f"assent {command}", median(_query_ms(cluster, party, command) for _ in range(TURNS))


def _demo_ms(folder: Path) -> float:
    command = [*program(), "demo", "--dir", Path(tempfile.mkdtemp(dir=folder), "cluster"), "--json"]
    return children_cpu_ms(partial(subprocess.run, command, capture_output=True, check=True))


def tables() -> Iterator[Table]:
    """Yield one table, with a row for each command."""
    with tempfile.TemporaryDirectory() as folder:
        rows = list(_commands(Path(folder)))
        rows.append(
            ("assent demo, all its processes", median(_demo_ms(Path(folder)) for _ in range(DEMO_TURNS)))
        )
    yield Table("commands", "CPU of everyday commands", ("work", "ms"), tuple(rows))
