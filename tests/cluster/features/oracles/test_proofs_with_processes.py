# tier: all
"""Real processes on btcd: a node without a chain backend pays by the attestations of two other nodes."""

import shutil

import pytest
from e2e.warm import WarmCluster
from worlds.btcd import MINER, Btcd, program
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

PROFILE = """\
schema: 1
name: plain
network: regtest
{chain}
limits:
  fee: {{max: 10_000_000sat, max_rate: 5000sat/vB}}
  amount: {{sent: unlimited{share}}}
  velocity: unlimited
tiers:
  - {{name: anything, when: {{pays_only: anyone}}, then: approve}}
"""

ORACLES = ("home", "office")


def init_again_with_oracles(cluster, name):
    def key(oracle):
        seed = unseal_seed(
            DataDir(cluster.datadir(oracle), "regtest"), f"the passphrase of {oracle}".encode()
        )
        return seed.keys("regtest").oracle_key().point().xonly().hex()

    chain = f"chain: {{oracles: {[key(oracle) for oracle in ORACLES]}, need: 2, use: filters}}"
    file = cluster.root / "filters.yaml"
    file.write_text(PROFILE.format(chain=chain, share=", share: 2%"))
    shutil.rmtree(cluster.datadir(name))
    options = ("--name", name, "--network", "regtest", "--role", "node", "--kdf-memory", "19")
    cluster.run(name, "init", *options, "--policy", str(file), passphrase=True).need()


def test_a_node_pays_by_proofs_that_the_coordinator_makes(tmp_path):
    profiles = dict.fromkeys((*ORACLES, "small"), PROFILE.format(chain="", share=""))
    with WarmCluster(tmp_path / "c", profiles, kdf_memory_mib=19) as cluster:
        cluster.create()
        init_again_with_oracles(cluster, "small")
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("savings", 3)

        def configure(name, lines):
            with (cluster.datadir(name) / "regtest" / "config.yaml").open("a") as file:
                file.write(lines)

        def view():
            return cluster.node("small").status().oracle_views[0]

        with Btcd(tmp_path / "btcd", cluster.run(CLIENT, "receive").need()["address"]) as btcd:
            btcd.mine(103)
            cluster.stop(*ORACLES)
            for name in ORACLES:
                configure(name, f"chain: {btcd.where}\noracle: true\n")
            cluster.start(*ORACLES)
            eventually(lambda: "no chain backend" in view().why)

            for name in (COORDINATOR, CLIENT):
                configure(name, f"chain: {btcd.where}\n")
            eventually(lambda: (view().height, view().fault) == (103, ""))
            pay = ("pay", MINER, "--fee", "2sat/vB", "--wait", "5s")
            assert "policy-amount-share" in cluster.run(CLIENT, *pay, "149btc", passphrase=True).talk
            paid = cluster.run(CLIENT, *pay, "1btc", passphrase=True).need()
            assert btcd("getrawmempool") == [paid["txid"]]

            btcd.mine(1)
            cluster.stop("small", kill=True)
            cluster.start("small")
            eventually(lambda: (view().height, view().fault) == (104, ""))
            assert not cluster.node("small").status().heads.alarms

            # Both oracles read the same btcd. A node that has never asked them finds that out.
            file = cluster.root / "filters.yaml"
            refused = cluster.run(ORACLES[0], "policy", "set", str(file), passphrase=True)
            assert refused.facts["error"]["code"] == "oracles-share-backend"
