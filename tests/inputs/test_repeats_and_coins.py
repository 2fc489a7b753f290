# tier: all
"""Repeated commands, chains of change, reorganised deposits and frozen coins."""

import time

import pytest
from inputs.user_inputs import user_input
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER

from taproot import Network, OutPoint, script_to_address

FEE = ("--fee", "12sat/vB", "--wait", "0s")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    return Pocket(home, monkeypatch, capsys)


def mine(pocket, blocks):
    for _ in range(blocks):
        pocket.node.confirm()


def payee(number):
    return script_to_address(b"\x00\x14" + bytes([number]) * 20, Network.REGTEST)


def depth(pocket, tx):
    parents = [pocket.node.pool[point.txid] for point in tx.spends if point.txid in pocket.node.pool]
    return 1 + max((depth(pocket, parent) for parent in parents), default=0)


@pytest.mark.parametrize(("blocks", "exit_code"), [(1, 0), (6, 11)])
def test_row_03_a_batch_is_not_paid_twice_without_again(pocket, blocks, exit_code):
    pocket.earn(100_000_000)
    batch = ("pay", "--batch", str(user_input("wages.csv")), *FEE)
    first = pocket(*batch)
    mine(pocket, blocks)
    repeat = pocket(*batch, fails=exit_code)
    assert (first["outcome"], repeat["outcome"], pocket.node.pool) == ("paid", "already_paid", {})
    assert repeat["payment"]["id"] == first["payment"]["id"]
    assert first["txid"] in pocket.said
    date = time.strftime("%Y-%m-%d", time.localtime(first["payment"]["created_ms"] / 1000))
    assert (date in pocket.said) == bool(exit_code)
    assert pocket(*batch, "--again")["outcome"] == "paid"
    assert len(pocket.node.pool) == 1


def test_row_04_the_next_bill_is_not_reported_as_paid_by_the_last(pocket):
    pocket.earn(1_000_000)
    pocket("pay", MINER, "77000sat", *FEE)
    mine(pocket, 30)
    for _ in range(2):
        error = pocket("pay", MINER, "77000sat", *FEE, fails=11)["error"]
        assert (error["kind"], error["code"], pocket.node.pool) == ("AlreadyPaid", "already-paid", {})


@pytest.mark.parametrize("command", [("consolidate",), ("pay", "--all", MINER)])
def test_row_04_new_coins_are_moved_and_nothing_else_is_reported_as_done(pocket, command):
    pocket.earn(50_000, 60_000)
    first = pocket(*command, *FEE)
    mine(pocket, 30)
    assert pocket(*command, *FEE, fails=11)["payment"]["id"] == first["payment"]["id"]
    pocket.earn(70_000, 80_000)
    second = pocket(*command, *FEE)
    assert (second["outcome"], list(pocket.node.pool)) == ("paid", [bytes.fromhex(second["txid"])[::-1]])


def test_row_09_confirmed_coins_come_first_and_chains_stay_short(pocket):
    pocket.earn(5_000_000, 7_000_000, 8_000_000, 9_000_000)
    for number in range(27):
        pocket("pay", payee(number), "50000sat", *FEE)
        assert ("spends unconfirmed change" in pocket.said) == (number >= 4)
    assert max(depth(pocket, tx) for tx in pocket.node.pool.values()) == 7


def test_row_09_the_26th_in_a_chain_is_refused_and_names_what_it_waits_for(pocket):
    pocket.earn(9_000_000)
    txids = [pocket("pay", payee(number), "50000sat", *FEE)["txid"] for number in range(25)]
    assert all(txid in pocket.said for txid in txids[:-1])
    assert pocket("pay", payee(25), "50000sat", *FEE, fails=9)["outcome"] == "not_paid"
    assert txids[-1] in pocket.said
    assert pocket("balance")["available_sats"] == 0


@pytest.mark.parametrize("command", [("bump",), ("cancel",), ("pay", payee(3), "9000sat")])
def test_row_10_the_fee_rate_covers_unconfirmed_ancestors(pocket, command):
    pocket.earn(1_000_000)
    pocket("pay", payee(1), "50000sat", "--fee", "1sat/vB", "--wait", "0s")
    pocket("pay", payee(2), "50000sat", "--fee", "1sat/vB", "--wait", "0s")
    pocket(*command, "--fee", "30sat/vB", "--wait", "0s")
    pool = pocket.node.pool.values()
    spent = {point for tx in pool for point in tx.spends}
    left = sum(
        sats for tx in pool for n, (_, sats) in enumerate(tx.pays) if OutPoint(tx.txid, n) not in spent
    )
    assert 30 <= (1_000_000 - left) / sum(tx.vsize for tx in pool) < 30.5


def test_row_16_a_deposit_that_a_reorg_took_back_is_not_counted_for_ever(pocket):
    node = pocket.node
    theirs = node.tx([], [(STRANGER, 701_000)])
    node.confirm(theirs)
    node.confirm(node.tx([OutPoint(theirs.txid, 0)], [(pocket.own(0), 700_000)]))
    assert pocket("balance")["available_sats"] == 700_000
    node.undo(1)
    node.confirm(node.tx([OutPoint(theirs.txid, 0)], [(STRANGER, 700_000)]))
    node.mine([])
    assert pocket("balance")["unconfirmed_sats"] == 700_000
    mine(pocket, 150)
    assert {sats for name, sats in pocket("balance").items() if name.endswith("_sats")} == {0}
    assert (pocket("coins")["coins"], [row["reverted"] for row in pocket("history")["history"]]) == (
        [],
        [True],
    )


def test_row_17_frozen_coins_are_named(pocket):
    pocket.earn(400_000, 30_000)
    large = max(pocket("coins")["coins"], key=lambda coin: coin["sats"])["coin"]
    pocket("label", large, "--freeze")
    balance = pocket("balance")
    assert (balance["available_sats"], balance["frozen_sats"], balance["ready_sats"]) == (
        30_000,
        400_000,
        430_000,
    )
    for command, exit_code in ((("pay", MINER, "100000sat"), 9), (("pay", "--all", MINER), 0)):
        pocket(*command, *FEE, fails=exit_code)
        assert "400_000sat is frozen" in pocket.said
    [sweep] = pocket.node.pool.values()
    assert large not in map(str, sweep.spends)
