# tier: all
"""Many payments wait for approval under the ready policy `solo`, with real processes and btcd.

`ASSENT_WAITING` sets their number. From 256 on, the freeze uses up the client's quota of failed requests.
"""

import os
from collections import Counter

import pytest
from worlds.ports import free_port
from worlds.served import PASSPHRASE, ServedCluster
from worlds.waiting import eventually
from worlds.withdrawals import script_of

import assent
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.plan import commit
from assent._client.payments.planning.starting import PaymentPlanner
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.request_store import Quota
from taproot import Network, script_to_address

pytestmark = [pytest.mark.ordered, pytest.mark.patient]

COUNT = int(os.environ.get("ASSENT_WAITING", "20"))
SATS = 250_000


def address_of(key):
    return script_to_address(script_of(key), Network.REGTEST)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ServedCluster.at(tmp_path_factory.mktemp("waiting"), "solo") as made:
        rescue = f"rescue: {{to: {address_of('rescue')}, fee: 1_000_000sat}}\n"
        made.profiles = {name: text + rescue for name, text in made.profiles.items()}
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        try:
            yield made
        finally:
            made.stop_service()


def fill(wallet, prefix):
    """Make COUNT payments wait at every node, each with its own coin, and return their keys.

    They are stored for the service to request, as a phone's payments are. The last one is a command's.
    """
    cluster, keys = wallet.cluster, [f"{prefix}{number}" for number in range(COUNT)]
    wallet.node.give(wallet.run("receive").need()["address"], 400_000, coins=COUNT + 1)
    wallet.node.mine(1)
    cluster.stop_service()
    with wallet.opened() as (client, synced):
        authority = Authority.of(client, synced.ledger.wallet_id)
        for key in keys[:-1]:
            order = Order(PaymentKind.PAY, (output_of(script_of(key), SATS),), Fee(rate_kvb=2_000))
            plan = PaymentPlanner(synced, order)
            commit(synced, plan(), plan, authority, was_shown=False)
    cluster.start_service()
    assert wallet.pay(address_of(keys[-1]), SATS).facts["outcome"] == "pending"
    eventually(lambda: all(len(wallet.asked(node)) == COUNT for node in cluster.nodes), pause_s=COUNT / 50)
    return keys


def approve_all(wallet):
    for name in ("phone", "offline"):
        with assent.Node.open(wallet.cluster.datadir(name), passphrase=PASSPHRASE) as owner:
            for matter in eventually(owner.pending):
                owner.approve(matter.id)


def mine(node):
    """Mine a block, and return how often it pays each script."""
    node.mine(1)
    block = node("getblock", node("getbestblockhash"), 2)
    outputs = (out for tx in block.get("rawtx") or block["tx"] for out in tx["vout"])
    return Counter(bytes.fromhex(out["scriptPubKey"]["hex"]) for out in outputs)


def test_after_a_restart_a_small_payment_passes_and_each_waiting_one_is_mined_once(wallet):
    cluster, keys = wallet.cluster, fill(wallet, "paid")
    cluster.stop_service()
    cluster.stop(COORDINATOR, *cluster.nodes, kill=True)
    cluster.start(COORDINATOR, *cluster.nodes)
    cluster.start_service()

    wallet.pay(address_of("small"), 10_000)
    eventually(wallet.pool)
    paid = mine(wallet.node)
    assert [paid[script_of(key)] for key in ("small", *keys)] == [1] + [0] * COUNT

    approve_all(wallet)
    eventually(lambda: len(wallet.pool()) == COUNT, lambda: Counter(wallet.statuses()), pause_s=1)
    paid += mine(wallet.node)
    eventually(lambda: set(wallet.statuses()) == {"confirmed"}, pause_s=1)
    paid += mine(wallet.node)
    assert [paid[script_of(key)] for key in ("small", *keys)] == [1] * (COUNT + 1)


def test_a_freeze_refuses_them_all_and_a_node_has_the_rescue_mined(wallet):
    cluster, keys = wallet.cluster, fill(wallet, "frozen")
    with assent.Node.open(cluster.datadir("phone")) as owner:
        owner.freeze(wallet.name, everywhere_ms=3_600_000)
    assert [wallet.asked(node) for node in cluster.nodes] == [[]] * 3
    eventually(lambda: set(wallet.statuses()) == {"failed"}, lambda: Counter(wallet.statuses()), pause_s=1)

    rescue = ("rescue", "--wallet", wallet.name, "--fee-rate", "5sat/vB")
    if Quota().failed <= COUNT:
        barred = cluster.run(CLIENT, *rescue, "--timeout", "10s", passphrase=True)
        assert barred.code and "--listen" in barred.talk, barred

    where = f"tcp://127.0.0.1:{free_port()}"
    cluster.stop(*cluster.nodes)
    cluster.start(*cluster.nodes, more=("--rescue", f"home={where}"))
    for _ in range(-(-(COUNT + 1) // 50)):
        asking = cluster.begin("home", *rescue, "--node", "--listen", where)
        approve_all(wallet)
        done = cluster.finish(asking)
        assert done.code == 0 and "1970-" not in done.talk, done
        paid = mine(wallet.node)
        assert [paid[script_of(key)] for key in ("rescue", *keys)] == [1] + [0] * COUNT
    assert wallet.run("coins").need()["coins"] == []
