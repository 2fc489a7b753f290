# tier: ci
"""Every list shows the nearest label, and `--coins` spends by it."""

import json
from pathlib import Path
from unicodedata import normalize

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from cluster.errors import Waiting
from cluster.io.walletdb.sqlite_file import SqliteFile

FEE = ("--fee", "2sat/vB")
PAY = ("pay", MINER, "30_000sat", *FEE)
EXCHANGE = "exchange, with identity check"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 200_000, 300_000, 400_000)
    return pocket


def coins(pocket):
    return sorted(pocket("coins")["coins"], key=lambda coin: coin["sats"])


def label_coins(pocket, *labels):
    """Label the smallest coins, and return the outpoints of all."""
    points = [coin["coin"] for coin in coins(pocket)]
    for point, label in zip(points, labels, strict=False):
        pocket("label", point, label)
    return points


def spent(pocket):
    [transaction] = pocket.node.pool.values()
    return set(map(str, transaction.spends))


def history_label(pocket, txid):
    return next(entry["label"] for entry in pocket("history")["history"] if entry["txid"] == txid[:64])


def test_a_coin_has_its_own_label_or_its_addresss_or_its_transactions(pocket):
    coin = coins(pocket)[0]
    Path("l.jsonl").write_text(json.dumps({"type": "tx", "ref": coin["coin"][:64], "label": EXCHANGE}))
    pocket("labels", "--take", "l.jsonl")
    assert [it["label"] for it in coins(pocket)] == [EXCHANGE, "", "", ""]
    for ref in (coin["address"], coin["coin"]):
        pocket("label", ref, f"of {ref}")
        assert coins(pocket)[0]["label"] == f"of {ref}"
    assert history_label(pocket, coin["coin"]) == EXCHANGE


def test_the_history_has_the_labels_of_addresses_and_coins(pocket):
    first, second, *_ = coins(pocket)
    pocket("label", first["address"], "salary")
    pocket("label", second["coin"], "gift")
    txid = pocket(*PAY)["txid"]
    assert [history_label(pocket, ref) for ref in (first["coin"], second["coin"], txid)] == [
        "salary",
        "gift",
        "",
    ]
    pocket("label", MINER, "garage")
    assert history_label(pocket, txid) == "garage"
    named = pocket("pay", "garage", "9000sat", *FEE)["txid"]
    assert history_label(pocket, named) == ""
    pocket("label", named, "garage")
    assert history_label(pocket, named) == "garage"


def test_change_inherits_a_transactions_label_before_it_takes_its_payments_note(pocket):
    first, second, *_ = label_coins(pocket)
    pocket("label", first[:64], "exchange")
    for point in (first, second):
        pocket(*PAY, "--coins", point, "--note", "rent", "--key", f"rent {point}")
    assert [coin["label"] for coin in coins(pocket)] == ["exchange", "rent", "", ""]


def test_a_note_names_change_for_the_owner_and_keeps_no_coins_apart(pocket):
    for point, note in zip(label_coins(pocket), "abab", strict=True):
        pocket(*PAY, "--coins", point, "--note", note, "--key", f"note {point}")
    pocket.node.confirm()
    assert pocket("pay", MINER, "5_000sat", *FEE, "--coins", "b", "--dry-run")["labels"] == ["b"]
    without_change = pocket("pay", MINER, "439_000sat", *FEE, "--dry-run")
    assert sorted(without_change["labels"]) == ["a", "b"]


def test_selection_keeps_the_labels_of_transactions_apart(pocket):
    points = label_coins(pocket)
    for point, label in zip(points, "abba", strict=True):
        pocket("label", point[:64], label)
    draft = pocket("pay", MINER, "450_000sat", *FEE, "--dry-run")
    assert len(draft["coins"]) == 2
    assert draft["labels"] in (["a"], ["b"])


@pytest.mark.parametrize("command", ["coins", "history"])
def test_more_rows_need_no_more_queries_for_labels(pocket, monkeypatch, command):
    queries, rows = [], SqliteFile.rows

    def counted(database, query, *values):
        queries.extend([query] if "label" in query or "coin_source" in query else [])
        return rows(database, query, *values)

    def count():
        pocket("balance")
        queries.clear()
        pocket(command)
        return len(queries)

    label_coins(pocket, "a")
    monkeypatch.setattr(SqliteFile, "rows", counted)
    few = count()
    pocket.earn(*range(10_000, 10_015))
    assert count() == few > 0


@pytest.mark.parametrize(
    ("labels", "names", "places"),
    [
        (("a", "b", "a"), "a", {0, 2}),
        (("a", "b", "c"), "c, a", {0, 2}),
        (("exchange", EXCHANGE, "b"), f"{EXCHANGE},b", {1, 2}),
        (("Old  savings",), "old Savings", {0}),
        (("Tea", "tea"), "tea", {1}),
        ((normalize("NFD", "Zoë"),), "Zoë", {0}),
        (("facade",), "facade", {0}),
    ],
)
def test_a_label_means_its_coins(pocket, labels, names, places):
    points = label_coins(pocket, *labels)
    pocket(*PAY, "--coins", names)
    assert spent(pocket) == {points[place] for place in places}


def test_beginnings_outpoints_and_labels_go_together_and_no_label_redirects_an_outpoint(pocket):
    points = label_coins(pocket, "a")
    pocket("label", points[3], points[2])
    pocket(*PAY, "--coins", f"a,{points[1][:8].upper()}", "--coins", points[2])
    assert spent(pocket) == set(points[:3])


def test_an_unknown_or_ambiguous_name_pays_nothing(pocket):
    twins = pocket.node.tx([], [(pocket.own(5), 500_000), (pocket.own(6), 600_000)])
    pocket.node.confirm(twins)
    points = label_coins(pocket, "Tea", "tea")
    pocket("label", points[2], points[3][:8])
    for names, code in {
        "coffee": "invalid-outpoint",
        "tea,coffee": "invalid-outpoint",
        points[0][:5]: "invalid-outpoint",
        "TEA": "ambiguous-id",
        points[3][:8]: "ambiguous-id",
        points[4][:64]: "ambiguous-id",
    }.items():
        assert pocket(*PAY, "--coins", names, fails=2)["error"]["code"] == code
    assert not pocket.node.pool
    pocket(*PAY, "--coins", f"{points[5][:8]}:1")
    assert spent(pocket) == {points[5]}


def test_a_label_takes_no_frozen_or_reserved_coin_and_says_so(pocket):
    points = label_coins(pocket, "a", "a", "a")
    pocket("label", points[0], "--freeze")
    pocket.fault = Waiting("waiting for approval")
    pocket("pay", MINER, "7000sat", *FEE, "--coins", points[1], fails=5)
    assert pocket(*PAY, "--coins", "a", "--dry-run")["coins"] == [points[2]]
    assert "100_000sat is frozen, 200_000sat is reserved" in pocket.said
    pocket("label", points[2], "--freeze")
    for names in ("a", points[2][:8]):
        assert pocket(*PAY, "--coins", names, fails=2)["error"]["code"] == "coin-unavailable"


@pytest.mark.parametrize("order", [PAY, ("pay", MINER, "--all", *FEE)], ids=["amount", "all"])
@pytest.mark.parametrize("by_label", [True, False])
def test_a_repeat_follows_its_payment_and_never_pays_twice(pocket, order, by_label):
    points = label_coins(pocket, "a")
    command = (*order, "--coins", "a" if by_label else points[0][:8])
    txid = pocket(*command)["txid"]
    assert pocket(*command)["txid"] == txid
    assert "already signed" not in pocket.said
    pocket.node.confirm()
    assert pocket(*command)["txid"] == txid
    for _ in range(6):
        pocket.node.confirm()
    assert pocket(*command, fails=11)["error"]["code"] == "already-paid"
    assert not pocket.node.pool


def test_a_waiting_payment_keeps_its_coins_until_the_repeat_names_others(pocket):
    points = label_coins(pocket, "a", "b")

    def attempts(*options):
        return pocket("pay", MINER, "30_000sat", *options, fails=5)["payment"]["attempts"]

    pocket.fault = Waiting("waiting for approval")
    attempts(*FEE, "--coins", "a")
    pocket("label", points[2], "a")
    assert len(attempts(*FEE, "--coins", "a")) == 1
    pocket.fault = None
    pocket(*PAY, "--coins", "a,b")
    assert spent(pocket) == set(points[:3])


def test_a_links_message_adds_no_coin_to_those_with_a_label(pocket):
    first, second, *_ = label_coins(pocket)
    pocket("label", first, "old savings")
    pocket("pay", f"bitcoin:{MINER}?message=old%20savings", "9_000sat", *FEE, "--coins", second)
    pocket.node.confirm()
    assert len(pocket("pay", "--all", MINER, "--coins", "old savings", *FEE, "--dry-run")["coins"]) == 1
