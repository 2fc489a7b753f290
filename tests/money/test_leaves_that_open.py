# tier: all
"""Every view of a wallet says when its recovery leaves open, and warns from 30 days before."""

from __future__ import annotations

import json

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.paper_money import Pocket, a_home

import assent
from assent._client.payment_state.events.event_log import EventLog
from assent._client.relayed.reading import fetch_coins, fetch_report
from assent._device.checks.leaf_checks import leaf_problems
from assent.events import ignore
from assent.service.delivery.notices import event_notice
from assent.ui.dashboard import Dashboard
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.leaf_locks import day

MONTH = 30 * 144
LOCKS = {"blocks": {"older": 5}, "month": {"older": MONTH + 10}, "height": {"after": MONTH + 20}}


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    leaves = [LeafPlan(name, "multi", (0, 1, 2), 2, **lock) for name, lock in LOCKS.items()]
    return a_home(tmp_path_factory.mktemp("leaves"), *leaves)


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    return Pocket(home, monkeypatch, capsys)


@pytest.fixture
def client(home):
    return DataDir(home.datadir.root.with_name("client"), "regtest")


def mine(pocket, blocks):
    for _ in range(blocks):
        pocket.node.confirm()


def warned(pocket):
    return {each["leaf"]: (each["sats"], each["open_sats"]) for each in pocket("balance")["leaf_warnings"]}


def test_the_balance_warns_from_30_days_before_and_names_the_cure(pocket):
    assert warned(pocket) == {}
    pocket.earn(900_000, 546)
    mine(pocket, 8)
    assert warned(pocket) == {"blocks": (900_000, 900_000)}
    assert "assent pay --all OWN_ADDRESS" in pocket.said
    mine(pocket, 1)
    assert warned(pocket)["month"] == (900_000, 0)
    mine(pocket, 9)
    assert "height" not in warned(pocket)
    mine(pocket, 1)
    assert warned(pocket)["height"] == (900_000, 0)
    assert "--to NEW_WALLET" in pocket.said


def test_the_doctor_finds_coins_that_no_command_has_seen(pocket, client):
    def found():
        return [(each.code, each.is_reminder) for each in leaf_problems(client, ignore)]

    pocket.earn(900_000)
    assert found() == [("leaf-opening", True)], "a lock of five blocks is always near"
    mine(pocket, 9)
    assert found() == [("leaf-open", False), ("leaf-opening", False)]
    pocket.node.away = True
    assert len(found()) == 2


def test_each_coin_causes_one_event_before_its_leaf_opens_and_one_then(pocket, client):
    def events():
        pocket("balance")
        with WalletDb.opened(client, pocket.wallet) as book:
            return [event for event in EventLog(book).after(None, 99) if event.leaf]

    pocket.earn(900_000, 100_000)
    for count in (1, 1, 1, 1, 2, 2):
        assert len(events()) == count
        mine(pocket, 1)
    pocket.earn(5_000)
    assert [(event.type, event.leaf.sats, event.leaf.open_sats) for event in events()] == [
        ("leaf.opening", 1_000_000, 0),
        ("leaf.open", 1_000_000, 1_000_000),
        ("leaf.opening", 1_005_000, 1_000_000),
    ]
    for event in events():
        text = event_notice(event, amounts=False).text
        assert "pay --all" in text
        assert "000" not in text


def test_programs_other_devices_and_the_dashboard_see_the_same(pocket, client):
    pocket.earn(900_000)
    mine(pocket, 4)
    expected = [("blocks", True), ("month", False), ("height", False)]
    counter = Counter(pocket)
    counter.wallet, counter.ask = pocket.wallet, lambda wish, kind: counter(wish)
    with assent.Wallet.open(client.root) as wallet:
        balances = wallet.balance(), fetch_report(counter, with_history=False).balance
        for [coin] in (wallet.utxos(), fetch_coins(counter)):
            assert [(opens.leaf, opens.is_open) for opens in coin.leaves] == expected
    for balance in balances:
        assert [(each.leaf, each.open_sats, each.is_relative) for each in balance.leaf_warnings] == [
            ("blocks", 900_000, True)
        ]
    dashboard = Dashboard(client, print)
    held, listed = (
        json.loads(json.dumps(dashboard.act({"wallet": "", **act})))["reply"]
        for act in ({"act": "holdings", "fresh": True}, {"act": "coins"})
    )
    assert [each["leaf"] for each in held["leaf_warnings"]] == ["blocks"]
    assert [(opens["leaf"], opens["is_open"]) for opens in listed["coins"][0]["leaves"]] == expected


def test_a_payment_by_a_leaf_names_the_coins_that_are_still_locked(pocket):
    pocket.earn(900_000)
    mine(pocket, 4)
    pocket.earn(5_000_000)
    [_, young] = pocket("coins")["coins"]
    left = "5_000_000sat is still under the timelock of recovery leaf blocks, until about "
    by_leaf = ("--fee", "2sat/vB", "--leaf", "blocks")
    assert left in pocket("pay", MINER, "1_000_000sat", *by_leaf, fails=9)["error"]["text"]
    assert left in pocket("pay", MINER, "--all", "--coins", young["coin"], *by_leaf, fails=2)["error"]["text"]
    for more in (("--dry-run",), ()):
        pocket("pay", MINER, "--all", *by_leaf, *more)
        assert f"this is not all that the wallet has: {left}" in pocket.said
    month = pocket("pay", MINER, "--all", "--again", "--fee", "2sat/vB", "--leaf", "month", fails=9)["error"]
    assert month["code"] == "leaf-locked"
    assert month["text"].endswith(day(young["leaves"][1]["opens_time"]))
