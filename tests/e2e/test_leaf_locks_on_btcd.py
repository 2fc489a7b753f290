"""Real processes compare the locks of recovery leaves with a real chain."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest
from e2e.owners import Owners
from worlds.btcd import FAUCET, MINER, Btcd, program
from worlds.paper_money import POLICY
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

POLICIES = dict.fromkeys("abc", POLICY.replace("[blocks]", "[alone]"))
FEE = ("--fee", "2sat/vB")


def after(lock: object) -> tuple[str, ...]:
    return "--leaf", f"x=and_v(v:pk(c),after({lock}))"


def test_locks_are_refused_warned_of_and_cured(tmp_path: Path) -> None:
    with (
        Owners(tmp_path / "c", POLICIES, kdf_memory_mib=19) as cluster,
        Btcd(tmp_path / "btcd", FAUCET) as node,
    ):

        def client(*words: str, code: int = 0):
            done = cluster.run(CLIENT, *words, passphrase=words[0] == "wallet")
            assert done.code == code, done
            return done

        def pay_all(*words: str):
            process = cluster.begin(CLIENT, "pay", "--all", *words, *FEE)
            eventually(lambda: node("getrawmempool") or process.poll() is not None)
            node.mine(1)
            done = cluster.finish(process)
            assert done.code == 0, done
            return done

        def refusal(lock: object, code: int) -> str:
            done = client("wallet", "create", "--name", "bad", "--threshold", "2", *after(lock), code=code)
            return done.facts["error"]["text"]

        cluster.create()
        cluster.accept_roster()
        node.mine(450)
        cluster.run("a", "chain", "use", node.where, "--node").need()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 3, "--scheme", "musig2", "--leaf", "alone=and_v(v:pk(c),older(5))")
        eventually(lambda: (cluster.ask("a", {"do": "status"}).get("chain") or {}).get("height") == 450)
        assert "for a, a recovery leaf's lock has passed" in refusal(100, code=4)
        for name in "bc":  # they have no chain backend
            [proposal] = eventually(partial(cluster.pending, name))
            assert "cannot rule out that this block has been mined" in str(proposal)
            cluster.say_yes(name, proposal["id"], yes=False)
        client("chain", "use", node.where)
        assert "has reached block 450" in refusal(100, code=2)
        assert "has passed (2025-01-31)" in refusal("2025-01-31", code=2)
        assert "more than 100 years" in refusal(20350131, code=2)

        node.give(client("receive").facts["address"], 900_000)
        node.mine(10)
        assert client("balance").facts["leaf_warnings"][0]["open_sats"] == 900_000
        assert "leaf-open" in [each["code"] for each in client("doctor", code=3).facts["found"]]
        pay_all(client("receive").facts["address"])
        assert "leaf-open" not in str(cluster.run(CLIENT, "doctor").facts["found"])

        node.mine(3)
        node.give(client("receive").facts["address"], 5_000_000)
        node.mine(1)
        assert [coin["leaves"][0]["is_open"] for coin in client("coins").facts["coins"]] == [True, False]
        swept = pay_all(MINER, "--leaf", "alone")
        assert "not all that the wallet has: 5_000_000sat is still under the timelock" in swept.talk
        assert [coin["sats"] for coin in client("coins").facts["coins"]] == [5_000_000]
        assert not node("getrawmempool")

        assert "30 days" in cluster.make_wallet("dated", 2, *after(470))["warnings"]["x"]
        node.mine(5)
        cluster.stop("a")
        cluster.start("a")
        assert "has passed" in cluster.run(CLIENT, "wallet", "show", "dated").need()["warnings"]["x"]
        assert (
            "--drop-leaf"
            in client("wallet", "move", "--wallet", "dated", *FEE, code=2).facts["error"]["text"]
        )
