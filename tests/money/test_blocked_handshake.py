"""While no public peer encrypts, a payment waits, and whatever races an adversary is sent."""

import pytest
from money.test_rescue_payments import pool, rescue
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from chain.broadcast import PeerSender
from chain.dialing import NotEncrypted
from chain.source import SILENT, ChainFault


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(300_000, 200_000, 100_000, 90_000)
    return made


def block(pocket):
    refusing = PeerSender(lambda: [NotEncrypted("no node encrypts")], SILENT)
    pocket.node.sender = lambda *, is_urgent: pocket.node if is_urgent else refusing


def test_a_payment_stays_signed_and_leaves_once_a_peer_encrypts(pocket):
    block(pocket)
    error = pocket("pay", MINER, "10_000sat", fails=9)["error"]
    assert error["code"] == "not-broadcast"
    assert "no node encrypts" in pocket.said
    assert (
        [payment["status"] for payment in pocket("payments", "--most", "0")["payments"]],
        pool(pocket),
    ) == (["signed"], [])
    del pocket.node.sender
    pocket("balance")
    assert len(pool(pocket)) == 1


def test_a_bump_of_a_payment_waits(pocket):
    paid = pocket("pay", MINER, "10_001sat")
    block(pocket)
    pocket("bump", "--fee", "9sat/vB", fails=9)
    assert pool(pocket) == [paid["txid"]]


def test_a_cancellation_leaves(pocket):
    paid = pocket("pay", MINER, "10_002sat")
    block(pocket)
    pocket("cancel")
    assert len(pool(pocket)) == 1
    assert pool(pocket) != [paid["txid"]]


def test_a_cancellation_takes_the_parent_that_it_needs_and_no_other_payment(pocket):
    coins = [coin["coin"] for coin in pocket("coins")["coins"]]
    parent = pocket("pay", MINER, "10_003sat", "--coins", coins[0])
    [change] = [coin["coin"] for coin in pocket("coins")["coins"] if coin["coin"].startswith(parent["txid"])]
    child = pocket("pay", MINER, "10_004sat", "--coins", change)
    pocket("pay", MINER, "10_005sat", "--coins", coins[1])
    pocket("cancel", child["payment"]["id"])
    pocket.node.pool.clear()
    pocket.node.mine([])
    block(pocket)
    pocket("balance")
    first, second = pool(pocket)
    assert first == parent["txid"]
    assert second != child["txid"]


def test_a_round_sends_all_that_is_urgent_before_it_dials_for_a_payment(pocket):
    def dial():
        pooled_at_dials.append(len(pool(pocket)))
        return [NotEncrypted("no node encrypts")]

    coins = [coin["coin"] for coin in pocket("coins")["coins"]]
    pocket("pay", MINER, "10_006sat", "--coins", coins[0])
    parent = pocket("pay", MINER, "10_007sat", "--coins", coins[1])
    [change] = [coin["coin"] for coin in pocket("coins")["coins"] if coin["coin"].startswith(parent["txid"])]
    child = pocket("pay", MINER, "10_008sat", "--coins", change)
    pocket("pay", MINER, "10_009sat", "--coins", coins[2])
    pocket.node.sender = lambda *, is_urgent: PeerSender(lambda: [ChainFault("offline")], SILENT)
    pocket("cancel", child["payment"]["id"], fails=9)
    pocket.node.pool.clear()
    pocket.node.mine([])
    pooled_at_dials = []
    pocket.node.offers_at_once = 100
    pocket.node.sender = lambda *, is_urgent: pocket.node if is_urgent else PeerSender(dial, SILENT)
    pocket("balance")
    assert set(pooled_at_dials) == {2}, "the cancellation and its parent"


def test_a_rescue_and_its_bump_leave(pocket):
    block(pocket)
    first = pocket(*rescue(5))["txid"]
    assert pool(pocket) == [first]
    faster = pocket(*rescue(9))["txid"]
    assert pool(pocket) == [faster] != [first]
