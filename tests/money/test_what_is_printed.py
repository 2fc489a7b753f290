# tier: all
"""What the payment commands print, and when."""

import sys
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from assent._client import coordinator
from assent._client.payments.fees import Fee, choose_rate
from assent.cli.commands import run
from assent.cli.common.hints import with_hint
from assent.cli.paying import pay
from chain.source import ChainFault
from cluster.errors import UsageError

PAY = ("pay", MINER, "30,000", "sat", "--fee", "2sat/vB")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(1_250_000_000, 90_000)
    return made


def test_an_ordinary_payment_prints_payee_fee_and_txid(pocket):
    txid = pocket(*PAY)["txid"]
    lines = pocket.said.splitlines()
    assert lines[0] == f"pay 30_000sat to {MINER}"
    assert [line.split()[0] for line in lines[1:5]] == ["NEW", "fee:", "spends", "broadcast:"]
    assert (txid in lines[4], len(lines) <= 6) == (True, True)
    pocket(*PAY, "--verbose")
    assert "change: " in pocket.said


def test_a_very_high_fee_is_shown_without_verbose(pocket):
    pocket("pay", MINER, "30,000", "sat", "--fee", "600sat/vB")
    assert len(pocket.said.split("broadcast:")[0].splitlines()) == 5


def test_a_payment_whose_result_was_not_printed_is_not_made_again(pocket, monkeypatch):
    txid = pocket(*PAY)["txid"]
    pocket.node.confirm()

    def disk_full(output, result):
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(pay, "print_payment", disk_full)
        pocket(*PAY, fails=3)
    assert (pocket(*PAY)["txid"], pocket.asked) == (txid, 1)


def test_a_signed_payment_is_broadcast_while_the_coordinator_is_stopped(pocket, monkeypatch):
    def lost(raw):
        raise ChainFault("paper: no answer")

    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", lost)
        pocket(*PAY, fails=9)
    monkeypatch.setattr(coordinator, "is_hosted_coordinator_stopped", lambda party: True)
    monkeypatch.setattr(coordinator, "_refuses_connections", lambda endpoint, socks: True)
    assert pocket("pay", MINER, "1,000", "sat", fails=7)["error"]["code"] == "coordinator-not-running"
    assert pocket(*PAY)["txid"] == next(iter(pocket.node.pool))[::-1].hex()


@pytest.mark.parametrize("command", ["coins", "history"])
def test_a_terminal_gets_aligned_btc_and_a_pipe_gets_sats(pocket, monkeypatch, command):
    assert run([command, "--datadir", "client"]) == 0
    assert "1_250_000_000sat  " in pocket.capsys.readouterr().out
    monkeypatch.setenv("COLUMNS", "160")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert run([command, "--datadir", "client"]) == 0
    _, *rows = pocket.capsys.readouterr().out.splitlines()
    assert any("12.5    BTC (1,250,000,000 sat)" in row for row in rows)
    assert len(rows) == 2
    assert len({(row.index("."), row.index("BTC"), row.index("sat)")) for row in rows}) == 1


def test_only_the_command_line_names_its_options():
    with pytest.raises(UsageError) as raised:
        choose_rate(SimpleNamespace(least_rate_kvb=lambda: 0, rate=lambda: 2_000.0), Fee())
    assert "--" not in str(raised.value)
    assert "--fee" in with_hint(raised.value)
