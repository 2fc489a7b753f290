"""A wrong date of a wallet hides no coins from a client."""

import json
import time
from types import SimpleNamespace

import pytest
from worlds.paper_chain import PaperChain
from worlds.paper_money import PaperNode, Pocket, a_home

from assent._client.addresses import lane_request
from assent.cli.commands import run
from cluster.protocol.records.journal import WalletCreationTime
from cluster.protocol.requests.service.wallet_payloads import LaneGiven
from cluster.protocol.wallets.backup import made_ms_in

DAY_S = 86_400


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    """Return a wallet that was made today, and got 25,000 sat in the first of 10 daily blocks."""
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(25_000)
    for _ in range(9):
        pocket.node.mine([])

    def height_at(chain, time_s):
        return next((height for height in range(10) if chain.time_at(height) >= time_s), 10)

    monkeypatch.setattr(PaperNode, "height_at", height_at)
    return pocket


def dated(monkeypatch, *, first_days_ago):
    first_s = int(time.time()) - first_days_ago * DAY_S
    monkeypatch.setattr(PaperChain, "time_at", lambda _, height: first_s + (height - 1) * DAY_S)
    return first_s


def day_in_backup(pocket):
    pocket.capsys.readouterr()
    assert run(["backup", "show", "--datadir", "client", "--json"]) == 0
    return made_ms_in(json.loads(pocket.capsys.readouterr().out)["backup"].encode()) // 1000 // DAY_S


def test_a_clock_ahead_of_the_chain_hides_nothing_and_dates_no_backup(pocket, monkeypatch):
    first_s = dated(monkeypatch, first_days_ago=30)
    assert pocket("balance")["ready_sats"] == 25_000
    assert day_in_backup(pocket) == first_s // DAY_S


def test_a_plain_rescan_finds_coins_from_before_a_date_that_the_chain_has_passed(pocket, monkeypatch):
    first_s = dated(monkeypatch, first_days_ago=8)
    assert pocket("balance")["ready_sats"] == 0
    result = pocket("rescan")
    assert (result["from_height"], result["found"]) == (0, 1)
    assert pocket("balance")["ready_sats"] == 25_000
    assert day_in_backup(pocket) == first_s // DAY_S


@pytest.mark.parametrize("is_viewer", [False, True])
def test_a_later_client_takes_no_date_from_the_first(pocket, is_viewer):
    stored = []
    party = SimpleNamespace(
        is_viewer=is_viewer, append_records=lambda *records, wallet_id: stored.extend(records)
    )
    entry = SimpleNamespace(wallet=pocket.wallet, charter=pocket.wallet.charter, made_ms=0, lane=None)
    lane_request._store(party, entry, LaneGiven(1, 2, 0, 0, 0, 2**42))
    assert any(isinstance(record, WalletCreationTime) for record in stored) == is_viewer
