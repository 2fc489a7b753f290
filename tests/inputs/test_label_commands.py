"""Labels follow BIP 329, and the commands say what they did."""

import json
from pathlib import Path

import pytest
from inputs.user_inputs import user_input
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from cluster.protocol.wallets.backup_paper import qr_text

COIN = f"{'c4' * 32}:1"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    return Pocket(home, monkeypatch, capsys)


def exported(pocket):
    return [json.loads(line) for line in pocket("labels")["labels"]]


def take(pocket, *records, fails=0):
    Path("labels.jsonl").write_text("".join(f"{json.dumps(record)}\n" for record in records))
    return pocket("labels", "--take", "labels.jsonl", fails=fails)


def printed(pocket, *words):
    assert run([*words, "--datadir", "client"]) == 0
    return pocket.capsys.readouterr()


def test_an_exported_file_brings_a_removed_label_back(pocket):
    take(pocket, {"type": "output", "ref": COIN, "label": "from Ada"})
    before = exported(pocket)
    pocket("labels", "--out", "saved.jsonl")
    pocket("label", COIN)
    assert exported(pocket) != before
    pocket("labels", "--take", "saved.jsonl")
    assert exported(pocket) == before


def test_a_labelled_address_is_shown_as_a_qr_code(pocket):
    shown = printed(pocket, "receive", "--label", "rent", "--qr")
    [label] = exported(pocket)
    assert label["label"] == "rent"
    assert qr_text(f"bitcoin:{label['ref']}").strip() in shown.err


def test_row_12_an_omitted_label_changes_nothing(pocket):
    pocket("labels", "--take", str(user_input("labels-first.jsonl")))
    assert pocket("labels", "--take", str(user_input("labels-without-label.jsonl")))["taken"] == 0
    take(pocket, {"type": "output", "ref": COIN, "label": ""}, {"type": "output", "ref": COIN, "label": None})
    assert exported(pocket) == [{"type": "output", "ref": COIN, "label": "from Ada"}]


def test_row_12_an_export_erases_no_label_in_another_wallet(pocket):
    pocket("label", COIN, "--freeze")
    assert exported(pocket) == [{"type": "output", "ref": COIN, "spendable": False}]


def test_row_13_only_a_line_feed_ends_a_record(pocket):
    result = pocket("labels", "--take", str(user_input("labels-left-out.jsonl")))
    assert (result["taken"], result["skipped"]) == (3, 0)
    assert "line 3" in pocket.said
    assert [(record["label"], record.get("spendable")) for record in exported(pocket)] == [
        ("unknown sender", False),
        ("plain", None),
        ("two\u2028lines", None),
    ]


def test_row_13_each_line_that_is_left_out_is_named_with_its_reason(pocket):
    pocket("label", MINER, "bob")
    result = take(
        pocket,
        {"type": "addr", "ref": MINER.upper(), "label": "eve"},
        {"type": "output", "ref": "c4:1", "spendable": False},
        {"type": "output", "ref": COIN, "spendable": "no"},
        {"type": "note", "ref": COIN, "label": "x"},
        {"type": "output", "ref": COIN.upper(), "label": "x" * 300},
    )
    assert [note["line"] for note in result["left_out"]] == [1, 2, 3, 4]
    causes = ["already has", "`ref`", "`spendable`", "`type`", "cut to 255"]
    for number, (line, cause) in enumerate(zip(pocket.said.splitlines(), causes, strict=True), 1):
        assert f"line {number} " in line
        assert cause in line
    assert {record["ref"]: record["label"] for record in exported(pocket)} == {MINER: "bob", COIN: "x" * 255}


def test_row_13_a_file_of_labelled_addresses_is_not_called_empty(pocket):
    pocket("label", MINER, "bob")
    assert take(pocket, {"type": "addr", "ref": MINER, "label": "eve"})["skipped"] == 1
    assert take(pocket, ["no record"], fails=2)["error"]["code"] == "no-labels"


def test_row_13_an_import_that_thaws_a_coin_says_so(pocket):
    pocket("label", COIN, "--freeze")
    assert len(take(pocket, {"type": "output", "ref": COIN, "spendable": True})["warnings"]) == 1


def test_row_17_freezing_says_frozen(pocket):
    pocket.earn(100_000)
    coin = pocket("coins")["coins"][0]["coin"]
    assert printed(pocket, "label", coin.upper(), "--freeze") == (f"{coin}: frozen\n", "")
    assert printed(pocket, "label", coin, "savings").out == f"{coin}: savings, frozen\n"
    assert printed(pocket, "label", coin, "--thaw").out == f"{coin}: savings, not frozen\n"


def test_row_17_an_unknown_coin_gets_a_warning(pocket):
    assert pocket("label", COIN, "--freeze")["frozen"]
    assert "no such coin" in pocket.said


def test_row_18_a_label_is_echoed_escaped(pocket):
    txid = "d1" * 32
    assert printed(pocket, "label", txid, "a\x1b[2J\nb\udcff").out == f"{txid}: a\\x1b[2J\\nb?\n"


def test_an_address_has_one_label_however_it_is_written(pocket):
    pocket("label", MINER.upper(), "bob")
    pocket("label", f"bitcoin:{MINER}?amount=1", "rob")
    assert exported(pocket) == [{"type": "addr", "ref": MINER, "label": "rob"}]


def test_a_labels_type_and_flag_may_have_any_case(pocket):
    take(pocket, {"type": "OUTPUT", "ref": COIN, "spendable": "FALSE"})
    assert exported(pocket) == [{"type": "output", "ref": COIN, "spendable": False}]


def test_many_bad_lines_are_counted_and_only_the_first_are_kept(pocket):
    result = take(pocket, *["x"] * 300, {"type": "addr", "ref": MINER, "label": "bob"})
    assert (result["taken"], result["skipped"], len(result["left_out"])) == (1, 300, 100)
    assert "200 more" in pocket.said


def test_a_file_that_cannot_be_read_to_its_end_changes_nothing(pocket):
    good = json.dumps({"type": "addr", "ref": MINER, "label": "bob"}).encode()
    causes = {
        b"[\n%s\n]": "one JSON array",
        b"%s\nZo\xeb": "line 2 is not UTF-8",
        b"%s\n" + b"x" * 20_001: "longer",
    }
    for content, cause in causes.items():
        Path("labels.jsonl").write_bytes(content % good)
        assert run(["labels", "--take", "labels.jsonl", "--datadir", "client"]) == 2
        assert cause in pocket.capsys.readouterr().err
    assert exported(pocket) == []
