# tier: all
"""Real processes on btcd: two nodes are oracles, a third believes them, and the owners' commands show it."""

from __future__ import annotations

import socket

import pytest
from worlds.oracles import DEEP
from worlds.policed import FRIENDS
from worlds.prometheus import values_in
from worlds.served import PASSPHRASE, ServedCluster
from worlds.waiting import eventually

from assent.cli.status.oracle_status import node_lines
from assent.demo.local_cluster import COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed

ORACLES, ASKER = ("home", "phone"), "offline"


class OracleCluster(ServedCluster):
    def oracle_key(self, name):
        keys = unseal_seed(DataDir(self.datadir(name), "regtest"), PASSPHRASE.encode()).keys("regtest")
        return keys.oracle_key().point().xonly().hex()

    def run(self, name, *words, **how):
        if (name, words[0]) == (ASKER, "init"):  # its first policy names keys that exist only now
            oracles = ", ".join(f"{oracle}: '{self.oracle_key(oracle)}'" for oracle in ORACLES)
            with open(words[words.index("--policy") + 1], "w") as file:
                file.write(DEEP.format(chain=f"chain: {{oracles: {{{oracles}}}, need: 2}}"))
        return super().run(name, *words, **how)

    @staticmethod
    def _each(names, action):
        for name in names:
            action(name)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, node):
    profiles = dict.fromkeys((*ORACLES, ASKER), FRIENDS)
    with OracleCluster(tmp_path_factory.mktemp("oracles"), profiles, kdf_memory_mib=19) as made:
        made.create()
        made.accept_roster()
        for name in ORACLES:
            with DataDir(made.datadir(name), "regtest").config_file.open("a") as file:
                file.write(f"chain: {node.where}\noracle: true\n")
        made.start(COORDINATOR, *made.nodes)
        made.make_wallet("main", 2)
        yield made


def findings(cluster, name):
    facts = cluster.run(name, "doctor").facts
    return [
        [item["code"] for item in facts[key] if "oracle" in item["code"]] for key in ("found", "reminders")
    ]


def metrics(cluster, name):
    return values_in(cluster.run(name, "metrics", "--once", "--role", "node").need()["metrics"])


def test_each_role_shows_its_part_and_an_oracle_without_a_backend_falls_silent(cluster, node):
    keys, height = {name: cluster.oracle_key(name) for name in ORACLES}, node("getblockcount")
    eventually(lambda: [view for view in cluster.node(ASKER).status().oracle_views if not view.fault])
    eventually(lambda: not cluster.node("phone").status().oracle.attests)
    [view] = cluster.run(ASKER, "status").need()["oracle_views"]
    assert {oracle["name"]: oracle["key"] for oracle in view["oracles"]} == keys
    assert cluster.run(COORDINATOR, "status").need()["oracles_offered"] == keys
    own = {"key": keys["phone"], "silent": "", "attests": "", "height": height}
    assert own.items() <= cluster.run("phone", "status").need()["oracle"].items()
    assert findings(cluster, ASKER) == [["oracles-share-backend"], ["no-spare-oracle"]]
    assert findings(cluster, "phone") == [[], []]
    assert node_lines(cluster.node("phone").status())[1].endswith(f" to {height:_}")
    assert metrics(cluster, ASKER)["oracle_height home main"] == height
    assert metrics(cluster, "phone")["own_oracle_attesting"] == 1

    config = DataDir(cluster.datadir("phone"), "regtest").config_file
    cluster.stop("phone")
    with socket.socket() as closed:  # bound, so that nothing else answers there
        closed.bind(("127.0.0.1", 0))
        config.write_text(
            config.read_text().replace(node.where.rpartition(":")[2], str(closed.getsockname()[1]))
        )
        cluster.start("phone")
        eventually(lambda: cluster.node("phone").status().chain_trouble)
        assert findings(cluster, "phone") == [["own-oracle-silent"], []]
        assert "SILENT: " in node_lines(cluster.node("phone").status())[1]
        values = metrics(cluster, "phone")
    assert (values["own_oracle_signing"], values["unhealthy_reason own-oracle-silent"]) == (0, 1)
