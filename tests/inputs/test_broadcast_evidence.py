# tier: all
"""`assent pay` on btcd behind Bitcoin Core's rules says "broadcast" only for a payment that the node has."""

import pytest
from e2e.warm import WarmCluster
from worlds.btcd import MINER, Btcd, program
from worlds.core_rules import CoreRules
from worlds.paper_money import POLICY

from assent.demo.local_cluster import CLIENT, COORDINATOR

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

FIVE_SATS_A_VBYTE = ("--minrelaytxfee=0.00005", "--limitfreerelay=0")
PAY = ("pay", MINER, "30000sat", "--wait", "1s")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    profiles = dict.fromkeys(("home", "phone", "offline"), POLICY)
    with WarmCluster(tmp_path_factory.mktemp("evidence"), profiles, kdf_memory_mib=19) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        made.make_wallet("savings", 2)
        yield made


@pytest.fixture
def core(cluster, tmp_path):
    """A new chain, whose node drops everything below 5 sat/vB."""
    place = cluster.datadir(CLIENT) / "regtest"
    for known in (*place.glob("coins-*"), *place.glob("headers*")):
        known.unlink()
    address = cluster.run(CLIENT, "receive").need()["address"]
    with Btcd(tmp_path / "btcd", str(address), more=FIVE_SATS_A_VBYTE) as node, CoreRules(node) as rules:
        node.mine(104)
        cluster.run(CLIENT, "chain", "use", rules.where).need()
        yield rules


def run(cluster, *words, code=0):
    done = cluster.run(CLIENT, *words, passphrase=True)
    assert done.code == code, done
    return done


def test_a_payment_that_was_taken_is_broadcast(cluster, core):
    paid = run(cluster, *PAY, "--fee", "6sat/vB")
    assert core.node("getrawmempool") == [paid.facts["txid"]]
    assert f"broadcast: {paid.facts['txid']}" in paid.talk
    assert run(cluster, *PAY).facts["txid"] == paid.facts["txid"]


def test_row_01_a_payment_that_was_dropped_is_not_broadcast_and_a_bump_delivers_it(cluster, core):
    """The node's mempool asks for more than its `feefilter` said, as when it has just filled up."""
    dropped = run(cluster, *PAY, "--fee", "2sat/vB", code=9)
    assert core.node("getrawmempool") == []
    assert "broadcast: " not in str(dropped)
    assert "may not have reached the network" in dropped.talk
    bumped = run(cluster, "bump", "--fee", "8sat/vB", "--wait", "1s")
    assert core.node("getrawmempool") == [bumped.facts["txid"]]
    assert f"broadcast: {bumped.facts['txid']}" in bumped.talk
    core.node.mine(1)
    again = run(cluster, *PAY).facts
    assert (again["txid"], again["state"]) == (bumped.facts["txid"], "confirmed")


def test_row_01_the_fee_filter_is_honoured(cluster, core):
    core.fee_filter_kvb = 5_000
    too_low = run(cluster, *PAY, "--fee", "2sat/vB", code=9)
    assert too_low.facts["error"]["code"] == "fee-below-relay-minimum"
    paid = run(cluster, *PAY, "--within", "144", "--verbose")
    assert "fee rate 5sat/vB" in paid.talk
    assert core.node("getrawmempool") == [paid.facts["txid"]]


def test_row_01_a_node_that_takes_no_transactions_is_named(cluster, core):
    core.blocks_only = True
    refused = run(cluster, *PAY, "--fee", "6sat/vB", code=9)
    assert f"{core.where} takes no transactions" in refused.talk
    assert "broadcast: " not in str(refused)
    core.blocks_only = False
    paid = run(cluster, *PAY)
    assert core.node("getrawmempool") == [paid.facts["txid"]]


@pytest.mark.parametrize(
    "command", [("history",), ("pay", MINER, "210000sat", "--fee", "7sat/vB", "--wait", "0s")]
)
def test_row_02_another_node_gets_the_unconfirmed_payments_parents_first(cluster, core, tmp_path, command):
    coin = next(coin["coin"] for coin in cluster.run(CLIENT, "coins").need()["coins"] if coin["ready"])
    parent = run(cluster, *PAY, "--fee", "6sat/vB", "--coins", coin).facts["txid"]
    child = run(
        cluster, "pay", MINER, "9000sat", "--fee", "6sat/vB", "--coins", f"{parent}:1", "--wait", "0s"
    )
    with Btcd(tmp_path / "other") as other:
        for height in range(1, core.node("getblockcount") + 1):
            other("submitblock", core.node("getblock", core.node("getblockhash", height), 0))
        cluster.run(CLIENT, "chain", "use", other.where).need()
        cluster.run(CLIENT, *command, passphrase=command[0] == "pay").need()
        pool = other("getrawmempool")
    assert {parent, child.facts["txid"]} <= set(pool)
    assert len(pool) == 2 + (command[0] == "pay")
