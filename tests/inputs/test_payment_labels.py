# tier: all
"""A label belongs to a payment, whichever of its transactions stands."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.labels import Labels

PAY = ("pay", MINER, "30_000sat", "--fee")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(1_000_000)
    return pocket


def bump(pocket, rate=9):
    return pocket("bump", "--fee", f"{rate}sat/vB")["txid"]


def assert_labelled(pocket, txid, label):
    """Check that history, the export and the payment show `label` on the transaction `txid`, and nowhere else."""
    expected = {txid: label} if label else {}
    history = pocket("history")["history"]
    assert {entry["txid"]: entry["label"] for entry in history if entry["label"]} == expected
    assert {
        record["ref"]: record["label"] for record in map(json.loads, pocket("labels")["labels"])
    } == expected
    assert pocket("payments", txid)["payment"]["label"] == label


def test_row_14_a_label_survives_a_bump(pocket):
    pocket("label", pocket(*PAY, "2sat/vB")["txid"], "dentist")
    assert_labelled(pocket, bump(pocket), "dentist")
    for words in (["payments"], ["history"]):
        assert run([*words, "--datadir", "client"]) == 0
        assert "“dentist”" in pocket.capsys.readouterr().out


def test_row_14_the_label_is_on_the_earlier_attempt_if_that_is_mined(pocket):
    first = pocket(*PAY, "2sat/vB")["txid"]
    [transaction] = pocket.node.pool.values()
    pocket("label", bump(pocket), "dentist")
    pocket.node.confirm(transaction)
    assert_labelled(pocket, first, "dentist")


def test_row_14_any_name_of_a_payment_sets_or_removes_its_one_label(pocket):
    paid = pocket(*PAY, "2sat/vB", "--key", "bill-7")
    second, payment_id = bump(pocket), paid["payment"]["id"]
    for number, name in enumerate((second, paid["txid"], payment_id, payment_id[:12], "bill-7")):
        pocket("label", name, f"label {number}")
        assert_labelled(pocket, second, f"label {number}")
    pocket("label", paid["txid"])
    assert_labelled(pocket, second, "")


def test_row_14_an_import_for_an_earlier_attempt_labels_the_payment(pocket):
    first, second = pocket(*PAY, "2sat/vB")["txid"], bump(pocket)
    pocket("label", second, "old")
    Path("labels.jsonl").write_text(json.dumps({"type": "tx", "ref": first, "label": "dentist"}))
    assert pocket("labels", "--take", "labels.jsonl")["taken"] == 1
    assert_labelled(pocket, second, "dentist")


def test_row_14_a_label_survives_a_redraft(pocket):
    pocket.fault = Waiting("nobody has approved yet")
    waiting = pocket(*PAY, "2sat/vB", fails=Waiting.exit_code)["payment"]
    pocket("label", waiting["id"], "dentist")
    pocket.fault = None
    txid = pocket(*PAY, "5sat/vB")["txid"]
    assert txid != waiting["txid"]
    assert_labelled(pocket, txid, "dentist")


def test_row_14_an_unsigned_bump_does_not_take_the_label_away(pocket):
    txid = pocket(*PAY, "2sat/vB")["txid"]
    pocket.fault = Waiting("nobody has approved yet")
    pocket("bump", "--fee", "9sat/vB", fails=Waiting.exit_code)
    pocket("label", txid, "dentist")
    assert_labelled(pocket, txid, "dentist")


@pytest.mark.parametrize(
    ("name", "code"), [("0123456789ab", "unknown-payment"), (MINER[:-1], "invalid-address")]
)
def test_an_unknown_name_is_not_labelled(pocket, name, code):
    assert pocket("label", name, "dentist", fails=2)["error"]["code"] == code


@pytest.mark.parametrize("words", ["cancel ID", "bump ID", "payments ID", "label ID dentist"])
def test_a_short_id_of_a_request_is_called_too_short(pocket, words):
    for name, is_short in (("7fd7e9", True), ("7fd7e912", False)):
        error = pocket(*words.replace("ID", name).split(), fails=2)["error"]
        assert (error["code"], "at least 8 digits" in str(error)) == ("unknown-payment", is_short)


def frozen_change(pocket):
    """Pay, label and freeze the change, and return the payment's transaction."""
    pocket(*PAY, "2sat/vB")
    [change], [transaction] = pocket("coins")["coins"], pocket.node.pool.values()
    pocket("label", change["coin"], "savings", "--freeze")
    return transaction


def the_coin(pocket):
    [coin] = pocket("coins")["coins"]
    return coin["coin"][:64], coin["label"], coin["frozen"]


@pytest.mark.parametrize("command", ["bump", "cancel"])
def test_row_14_frozen_change_stays_frozen_in_a_replacement(pocket, command):
    frozen_change(pocket)
    txid = pocket(command, "--fee", "9sat/vB")["txid"]
    assert the_coin(pocket) == (txid, "savings", True)
    assert pocket("balance")["available_sats"] == 0
    [exported] = map(json.loads, pocket("labels")["labels"])
    pocket("label", exported["ref"], "--thaw")
    assert the_coin(pocket) == (txid, "savings", False)


def test_row_14_frozen_change_stays_frozen_if_the_earlier_attempt_is_mined(pocket):
    first = frozen_change(pocket)
    bump(pocket)
    pocket.node.confirm(first)
    assert the_coin(pocket) == (first.txid[::-1].hex(), "savings", True)


def test_row_14_the_label_of_a_payees_output_survives_a_bump(pocket):
    pocket("label", f"{pocket(*PAY, '2sat/vB')['txid']}:0", "dentist")
    txid = bump(pocket)
    assert [json.loads(line)["ref"] for line in pocket("labels")["labels"]] == [f"{txid}:0"]


def test_a_malformed_outpoint_from_an_old_import_does_not_stop_a_bump(pocket):
    txid = pocket(*PAY, "2sat/vB")["txid"]
    [file] = Path("client").rglob("coins-*.sqlite3")
    with closing(sqlite3.connect(file)) as database, database:
        database.execute("INSERT INTO label VALUES ('output', ?, 'old', NULL)", (f"{txid}:x",))
    assert bump(pocket) != txid


def lose_database(pocket):
    for file in Path("client").rglob("coins-*"):
        file.unlink()


def is_warned(pocket, *words):
    assert run([*words, "--datadir", "client"]) == 0
    return "no coin is frozen any more" in pocket.capsys.readouterr().err


def test_labels_that_only_a_lost_database_had_are_reported_until_they_are_back(pocket):
    coin = pocket("coins")["coins"][0]["coin"]
    Path("saved.jsonl").write_text(f'{{"type": "output", "ref": "{coin}", "spendable": false}}')
    with WalletDb.opened(DataDir(Path("client"), "regtest"), pocket.wallet) as book:
        Labels(book).put("output", coin, "", spendable=False)
    assert not is_warned(pocket, "balance")
    lose_database(pocket)
    assert is_warned(pocket, "balance")
    pocket("label", MINER)
    assert is_warned(pocket, "coins")
    pocket("labels", "--take", "saved.jsonl")
    assert not is_warned(pocket, "balance")


def test_a_lost_database_without_labels_is_not_reported(pocket):
    pocket("label", MINER, "dentist")
    pocket("label", MINER)
    lose_database(pocket)
    assert not is_warned(pocket, "balance")
