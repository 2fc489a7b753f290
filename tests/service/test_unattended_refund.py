# tier: all
"""The wallet service takes back the coins of a swap that its provider never claims."""

from __future__ import annotations

import time

import pytest
from worlds.provider import Provider
from worlds.served import ServedWallet
from worlds.swaps import invoice
from worlds.waiting import eventually


@pytest.fixture(scope="module")
def policy() -> str:
    return "invoices"


def test_an_expired_swap_is_refunded_also_after_the_database_was_lost(wallet: ServedWallet) -> None:
    cluster, node = wallet.cluster, wallet.node
    wallet.fund(1_000_000)
    with Provider(lambda: node("getblockcount")) as provider:
        text = invoice(int(time.time()), label="lunch", expiry=86_400)
        done = wallet.run("pay", text, "--provider", provider.url, "--fee", "2sat/vB", "--wait", "0s")
    assert (done.code, len(wallet.pool())) == (5, 1), done
    node.mine(7)
    [swap] = wallet.run("swap", "list").need()["swaps"]
    for file in cluster.client.path.glob("coins-*"):
        file.unlink()

    cluster.start_service()
    node.mine(swap["refund_height"] - node("getblockcount"))
    eventually(wallet.pool)
    node.mine(1)
    [swap] = wallet.run("swap", "list").need()["swaps"]
    assert swap["state"] == "refunded"
