"""A large cluster on an overloaded machine, where messages wait in every queue."""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from e2e.warm import Warm
from worlds.btcd import FAUCET, Btcd, program
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from bench.living import FRIEND, PROFILE

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

NODES = tuple(f"node{number}" for number in range(15))
THRESHOLD = 11
BUSY_LOOP = "import os\nparent = os.getppid()\nwhile os.getppid() == parent: pass"


def test_an_11_of_15_makes_a_wallet_and_pays_beside_two_busy_loops(tmp_path: Path) -> None:
    profiles = {name: PROFILE.replace("NAME", name) for name in NODES}
    with ExitStack() as stack:
        btcd = stack.enter_context(Btcd(tmp_path / "btcd", FAUCET))
        btcd.mine(450)  # SegWit is active from block 432 on
        endpoint = f"tcp://127.0.0.1:{free_port()}"
        cluster = stack.enter_context(
            LocalCluster(tmp_path / "c", profiles, 19, endpoint=endpoint, popen=Warm)
        )
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        for _ in range(2):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", BUSY_LOOP])).kill)

        cluster.make_wallet("large", THRESHOLD)
        cluster.run(CLIENT, "chain", "use", btcd.where).need()
        btcd.give(cluster.run(CLIENT, "receive").need()["address"], 2_000_000)
        btcd.mine(1)
        paying = cluster.begin(
            CLIENT, "pay", FRIEND, "500_000sat", "--fee", "2sat/vB", "--yes", "--wait", "5m"
        )
        stack.callback(paying.kill)
        [txid] = eventually(lambda: btcd("getrawmempool"))
        btcd.mine(1)
        cluster.finish(paying, PATIENCE_S).need()
        assert btcd("getrawtransaction", txid, 1)["confirmations"] == 1
        assert [name for name, process in cluster.running.items() if process.poll() is not None] == []
