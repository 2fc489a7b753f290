# tier: all
"""The details that `assent coins` and `assent history` show beside the amounts."""

from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from chain.source import ChainFault
from cluster.errors import Waiting


def test_coins_and_history_have_their_labels(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(10_000, 20_000)
    first, second = pocket("coins")["coins"]
    pocket("label", first["address"], "rent")
    pocket("label", second["coin"], "gift", "--freeze")
    pocket("label", second["coin"][:64], "birthday")
    assert [(one["label"], one["frozen"]) for one in pocket("coins")["coins"]] == [
        ("rent", False),
        ("gift", True),
    ]
    assert {one["txid"]: one["label"] for one in pocket("history")["history"]}[
        second["coin"][:64]
    ] == "birthday"


def test_history_names_what_is_unfinished_and_sends_what_is_signed(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(100_000)
    pay = ("pay", MINER, "5_000sat", "--fee", "2sat/vB")
    pocket.fault = Waiting("for an owner")
    pocket(*pay, fails=Waiting.exit_code)
    [left] = pocket("history")["unfinished"]
    assert (left["state"], pocket.node.pool) == ("asked", {})

    def lost(raw):
        raise ChainFault("paper: no answer")

    pocket.fault = None
    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", lost)
        pocket(*pay, fails=9)
    assert pocket("history")["unfinished"] == []
    assert [txid[::-1].hex() for txid in pocket.node.pool] == [left["txid"]]
    assert pocket(*pay)["txid"] == left["txid"]
