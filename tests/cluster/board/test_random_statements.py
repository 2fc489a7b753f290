"""No "no" is lost in random histories. `ASSENT_BOARD_HISTORIES` says how many run."""

import os

import pytest
from worlds.stop_histories import Broken, History

from cluster.protocol.board.sync import BoardSync
from cluster.protocol.messages.changes.board import StatementKind
from cluster.signer.peers.catch_up import CatchUp

COUNT = int(os.environ.get("ASSENT_BOARD_HISTORIES", "8"))
SEARCHED = 200

PLANTED = {
    StatementKind.WITHDRAWAL: ("pay", 14),
    StatementKind.REFUSAL: ("pay", 12),
    StatementKind.CANCELLATION: ("loosen", 34),
}
"""The matter that each search draws, and where it begins. Any seed will do, but these find the fault at once."""


@pytest.mark.parametrize("seed", range(COUNT))
def test_no_stop_is_lost(seed):
    History(seed).run_all()


def first_finding(matter, first_seed):
    for seed in range(first_seed, first_seed + SEARCHED):
        try:
            History(seed).run_all([matter])
        except Broken as broken:
            print(f"the seed {seed} finds: {broken}")
            return broken
    return None


@pytest.mark.parametrize("kind", PLANTED)
def test_the_search_finds_a_kind_that_nodes_do_not_hand_back(kind, monkeypatch):
    is_current = BoardSync._is_current

    def is_passed_on(self, kept, wall_ms):
        is_withheld = self._board.role == "node" and kept.kind is kind and kept.author != self._board.me
        return not is_withheld and is_current(self, kept, wall_ms)

    monkeypatch.setattr(BoardSync, "_is_current", is_passed_on)
    assert first_finding(*PLANTED[kind]).kind is kind


def test_the_search_finds_a_node_that_does_not_catch_up(monkeypatch):
    monkeypatch.setattr(CatchUp, "may_ripen", lambda *_: True)
    assert "has caught up without it" in str(first_finding("pay", 1))
