# tier: all
"""A payment through a recovery leaf waits for its timelock, and uses the same leaf when bumped or cancelled."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from cluster.protocol.wallets.charter import LeafPlan
from taproot.leaves import OLDER_IS_TIME

PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--leaf")


def test_a_leaf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    plans = {"blocks": {"older": 3}, "hours": {"older": OLDER_IS_TIME | 9}, "height": {"after": 10}}
    leaves = [LeafPlan(name, "multi", (0, 1, 2), 2, **lock) for name, lock in plans.items()]
    pocket = Pocket(a_home(tmp_path, *leaves), monkeypatch, capsys)
    pocket.earn(100_000)
    for name, blocks in {"blocks": 2, "hours": 6, "height": 1}.items():
        for _ in range(blocks - 1):
            pocket.node.confirm()
        assert pocket(*PAY, name, fails=9)["error"]["code"] == "leaf-locked"
        pocket.node.confirm()
        pocket(*PAY, name, "--dry-run")
    assert pocket.asked == 0
    pocket(*PAY, "blocks")
    for again in (("bump", "--fee", "9sat/vB"), ("cancel", "--fee", "20sat/vB")):
        pocket(*again)
        assert len(pocket.node.pool) == 1
        assert "by the recovery leaf blocks" in pocket.said
