# tier: all
"""`assent watch` as a shop's program runs it: started, stopped, and started again with the last cursor."""

from __future__ import annotations

import json

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run


def test_each_line_comes_once_whatever_is_started_again(
    tmp_path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)

    def watch(*words: str, code: int = 0) -> list[dict[str, object]]:
        capsys.readouterr()
        assert run(["watch", "--datadir", "client", "--once", *words]) == code
        return [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    order = pocket("receive", "--label", "order 1042")
    pocket.earn(*[10_000] * (int(str(order["index"])) + 1))
    seen = watch()
    assert [one["event"] for one in seen] == ["received"] * len(seen)
    mine = next(one for one in seen if one["label"] == "order 1042")
    assert (mine["address"], mine["sats"], mine["height"]) == (order["address"], 10_000, 1)
    cursor = str(seen[-1]["cursor"])
    assert watch("--after", cursor) == []
    assert watch("--confirmations", "2") == []

    pocket("pay", MINER, "5_000sat", "--fee", "2sat/vB")
    assert watch("--after", cursor) == [], "not before it is in a block"
    pocket.node.confirm()
    [sent] = watch("--after", cursor)
    assert (sent["event"], sent["sats"]) == ("sent", 5_000 + int(str(sent["fee_sats"])))
    assert len(watch("--confirmations", "2")) == len(seen)

    pocket.node.away = True
    assert watch("--after", cursor, code=9) == [sent], "what is known is said all the same"
