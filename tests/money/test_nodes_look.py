# tier: all
"""Signing nodes with their own chain backend enforce chain-based rules, also after a restart."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest
from e2e.warm import WarmCluster
from worlds.btcd import MINER, Btcd, program
from worlds.waiting import polls

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster

pytestmark = [
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

PROFILE = """\
schema: 1
name: {name}
network: regtest
limits:
  fee: {{max: 10_000_000sat, max_rate: 5000sat/vB}}
  amount: {{sent: unlimited, share: 2%}}
  velocity: [{{window: 24h, sum: 100btc}}]
tiers:
  - {{name: anything, when: {{pays_only: anyone}}, limits: {{confirmations: 50, tip_within: 48h}}, then: approve}}
"""


def chain_of(cluster: LocalCluster, name: str, height: int) -> Mapping[str, object]:
    """Wait until a node knows the block, and return its chain status."""
    for _ in polls(lambda: f"{name} never heard of block {height}", pause_s=0.2):
        said = cluster.run(name, "status").need().get("chain")
        if isinstance(said, dict) and said["height"] >= height:
            break
    return said


def test_rules_about_the_chain_work_where_a_node_has_a_source(tmp_path: Path) -> None:
    profiles = {name: PROFILE.format(name=name) for name in ("home", "phone", "offline")}
    with WarmCluster(tmp_path / "c", profiles, kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("savings", 2)
        address = cluster.run(CLIENT, "receive").need()["address"]
        with Btcd(tmp_path / "btcd", str(address)) as node:
            node.mine(103)
            with (cluster.datadir(CLIENT) / "regtest" / "config.yaml").open("a") as file:
                file.write(f"chain: {node.where}\n")
            pay = ("pay", MINER, "1btc", "--fee", "2sat/vB", "--wait", "5s")
            refused = cluster.run(CLIENT, *pay, passphrase=True)
            assert refused.code != 0
            assert "policy-amount-share" in refused.talk

            nodes = cluster.nodes[:2]
            cluster.stop(*nodes)
            for name in nodes:
                with (cluster.datadir(name) / "regtest" / "config.yaml").open("a") as file:
                    file.write(f"chain: {node.where}\n")
            cluster.start(*nodes)
            paid = cluster.run(CLIENT, *pay, passphrase=True).need()
            assert node("getrawmempool") == [paid["txid"]]
            node.mine(1)
            for name in nodes:
                assert chain_of(cluster, name, 104)["where"] == node.where
                cluster.stop(name, kill=True)
            cluster.start(*nodes)
            for name in nodes:
                assert not chain_of(cluster, name, 104)["fault"]
            too_much = cluster.run(
                CLIENT, "pay", MINER, "149btc", "--fee", "2sat/vB", "--wait", "5s", passphrase=True
            )
            assert "policy-amount-share" in too_much.talk
            assert cluster.run(nodes[0], "status").need()["heads"]["alarms"] == []
