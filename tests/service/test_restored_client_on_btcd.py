# tier: all
"""Real processes on btcd: a client's folder is restored after its queue was mined, and a second client pays."""

import shutil
from dataclasses import replace

import pytest
from worlds.http_api import ApiClient, new_token
from worlds.ports import free_port
from worlds.served import FRIEND, PASSPHRASE, ServedCluster
from worlds.waiting import eventually

from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed

BILLS = {"bill-1": 11_000, "bill-2": 12_000, "bill-3": 13_000}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with replace(ServedCluster.at(tmp_path_factory.mktemp("restored")), clients=("office",)) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        try:
            yield made
        finally:
            made.stop_service()


@pytest.fixture
def api(wallet, cluster):
    wallet.fund(*[100_000] * 4)
    wallet.run("balance").need()
    port = free_port()
    service_file(cluster.client).touch(0o600)
    service_file(cluster.client).write_text(f"http: {port}\n")
    keys = unseal_seed(cluster.client, PASSPHRASE.encode()).keys("regtest")
    token = new_token(cluster.client, keys, "read", "pay")
    return lambda: ApiClient(port, token, wallet.name)


def repeat_all(api):
    return [api().pay(key, sats)["outcome"] for key, sats in BILLS.items()]


def pay_and_mine(wallet, api, key, sats):
    """Pay a new bill. Any earlier payment of the queue would reach the mempool first."""
    assert api().pay(key, sats).status == 201
    eventually(lambda: sats in wallet.paid_sats(FRIEND))
    assert wallet.paid_sats(FRIEND) == [sats]
    wallet.node.mine(1)


def restore_after_the_queue_is_mined(wallet, cluster, api, copy):
    cluster.stop(COORDINATOR)
    cluster.start_service()
    assert [api().pay(key, sats)["payment"]["status"] for key, sats in BILLS.items()] == ["queued"] * 3
    cluster.stop_service()
    shutil.copytree(cluster.client.root, copy)
    cluster.start(COORDINATOR)
    cluster.start_service()
    eventually(lambda: wallet.paid_sats(FRIEND) == [*BILLS.values()])
    wallet.node.mine(6)
    cluster.stop_service()
    shutil.rmtree(cluster.client.root)
    shutil.copytree(copy, cluster.client.root)
    cluster.start_service()


def pay_from_the_office(wallet, cluster):
    config = DataDir(cluster.datadir("office"), "regtest").config_file
    config.write_text(f"{config.read_text()}chain: {wallet.node.where}\n")
    cluster.run("office", "wallet", "take", wallet.name, "--yes", passphrase=True).need()
    pay = ("pay", FRIEND, "15000sat", "--fee", "2sat/vB", "--wait", "0s", "--key", "own")
    assert cluster.run("office", *pay, passphrase=True).need()["outcome"] == "paid"
    wallet.node.mine(1)
    assert cluster.run("office", "status", passphrase=True).need()["held"] == []


def test_a_restored_queue_is_not_paid_again_and_another_client_holds_nobody(wallet, cluster, api, tmp_path):
    restore_after_the_queue_is_mined(wallet, cluster, api, tmp_path / "copy")
    eventually(lambda: "programs-held" in str(cluster.run(CLIENT, "health").facts))
    assert [held["payments"] for held in cluster.run("home", "status").need()["held"]] == [3]
    assert "programs-held" in str(cluster.run(CLIENT, "doctor").facts)
    assert (repeat_all(api), api().pay("bill-4").error) == (["pending"] * 3, (409, "programs-held"))

    resume = ("service", "resume", "--next-index", "0", "--forget-keys")
    assert len(wallet.run(*resume).need()["undecided"]) == 3
    pay_and_mine(wallet, api, "bill-4", 14_000)
    assert repeat_all(api) == ["pending"] * 3
    assert len(wallet.run(*resume, "--accept-matches").need()["paid"]) == 3
    assert repeat_all(api) == ["already_paid"] * 3

    pay_from_the_office(wallet, cluster)
    cluster.stop_service()
    cluster.start_service()
    pay_and_mine(wallet, api, "bill-5", 16_000)
    assert cluster.run("home", "status").need()["held"] == []
    assert wallet.statuses() == ["confirmed"] * 6
