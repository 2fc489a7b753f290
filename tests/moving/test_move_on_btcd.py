"""Real processes move a FROST wallet after a theft, and a MuSig2 tree, on a real Bitcoin node."""

from __future__ import annotations

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from e2e.owners import Owners
from worlds.btcd import FAUCET, MINER, Btcd, program
from worlds.pairings import READY

from assent.demo.local_cluster import CLIENT, COORDINATOR

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

POLICIES = {"home": READY["solo"], "phone": READY["solo"], "spare": READY["drawer"]}
BTC = 100_000_000


def attended(cluster: Owners, node: Btcd, *words: str, fails: int = 0) -> Mapping[str, Any]:
    """Run a command on the client, while the owners approve whatever it asks and the miner mines."""
    process, approved = cluster.begin(CLIENT, *words, "--fee", "2sat/vB", "--wait", "2m"), set()
    while process.poll() is None:
        for name in set(cluster.nodes) & set(cluster.running):
            for entry in cluster.pending(name):
                if entry["kind"] == "copy":
                    cluster.show_copy(name, entry["wallet"])
                elif (name, entry["id"]) not in approved:
                    approved.add((name, entry["id"]))
                    cluster.say_yes(name, entry["id"])
        if node("getrawmempool"):
            node.mine(1)
        time.sleep(0.2)
    done = cluster.finish(process)
    assert done.code == fails, done
    return done.facts


def test_the_coins_leave_a_stolen_share_behind(tmp_path: Path) -> None:
    with (
        Owners(tmp_path / "c", POLICIES, kdf_memory_mib=19) as cluster,
        Btcd(tmp_path / "btcd", FAUCET) as node,
    ):

        def client(*words: str) -> Mapping[str, Any]:
            return cluster.run(CLIENT, *words).need()

        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("savings", 2)
        cluster.make_wallet("tree", 2, "--scheme", "musig2", "--favourite", "home,phone")
        node.mine(450)
        client("chain", "use", node.where)
        addresses = {name: client("receive", "--wallet", name)["address"] for name in ("savings", "tree")}
        for address in addresses.values():
            node.give(address, BTC // 10, 3)
        node.mine(1)

        cluster.stop("phone")
        cluster.run("home", "freeze", "--wallet", "savings").need()
        move = ("wallet", "move", "--exclude", "phone", "--wallet")
        assert attended(cluster, node, *move, "savings", fails=4)["error"]["code"] == "wallet-frozen"
        cluster.run("home", "thaw", "--wallet", "savings", passphrase=True).need()
        for old, scheme in (("savings", "frost"), ("tree", "musig2")):
            result = attended(cluster, node, *move, old)
            assert (result["done"], result["moved_sats"] + result["fee_sats"]) == (True, 3 * BTC // 10)
            [part] = result["parts"]
            assert node("gettxout", part["txid"], 0)["scriptPubKey"]["address"] == result["address"]
            shown = client("wallet", "show", f"{old}-2")
            assert (shown["scheme"], shown["participants"]) == (scheme, ["home", "spare"])
            on_node = cluster.run("spare", "address", "--wallet", f"{old}-2", "--index", "0").need()
            assert on_node["address"] == result["address"]
            assert client("balance", "--wallet", old)["ready_sats"] == 0

        node.give(addresses["savings"], 500_000)
        node.mine(1)
        late = attended(cluster, node, *move, "savings")
        assert client("balance", "--wallet", "savings-2")["ready_sats"] == late["moved_sats"] > 3 * BTC // 10
        paid = attended(cluster, node, "pay", MINER, "0.2btc", "--wallet", "savings-2")
        assert paid["state"] == "confirmed"
        assert len(client("wallets")["wallets"]) == 4
