# tier: all
"""`assent channel accept` moves its reserve from the savings once, and keeps the peer's address."""

import pytest
from worlds.channel_client import lay_down
from worlds.channel_savings import Saver, Unopened
from worlds.channels import ADDRESS
from worlds.homely import PASS

from assent._client.syncing.state import SyncedWallet
from cluster.features.channels.host.accepting.inviting import Inviter
from cluster.features.channels.host.log.members import Members

RESERVE_SATS = 170_218
FROM = ("--from", "vault")


@pytest.fixture
def saver(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, Unopened)
    saver = Saver(cluster, tmp_path, monkeypatch, capsys)
    saver.earn(cluster.savings, 5_000_000, 5_000_000)
    saver.peer = f"{cluster.peer.node_id.hex()}@{ADDRESS}"
    return saver


OPTIONS = ("--bits", "9", "--fee", "2sat/vB", "--wait", "0s")


def accept(saver, *options, fails=0):
    return saver.channel("accept", "--call", saver.peer, *OPTIONS, *options, fails=fails)


def moves(saver):
    return saver("payments", "--wallet", "vault")["payments"]


def test_a_repeat_never_moves_twice(saver, monkeypatch):
    assert accept(saver)["missing_sats"] == RESERVE_SATS and not moves(saver)
    accept(saver, *FROM, fails=5)
    saver.approve()
    assert accept(saver, *FROM, fails=5)["error"]["code"] == "channel-waiting"
    saver.mine()
    with monkeypatch.context() as patch:
        patch.setattr(Members, "missing_sats", lambda members, channels: 4_000_000)
        assert accept(saver, *FROM)["missing_sats"] == 0
    assert saver("balance", "--wallet", "channels")["ready_sats"] == RESERVE_SATS
    saver.cluster.accept()
    saver.skip(0)
    assert accept(saver, *FROM)["missing_sats"] == RESERVE_SATS and len(moves(saver)) == 1
    assert accept(saver, "--again", fails=2)["error"]["code"] == "missing-option"
    accept(saver, *FROM, "--again", fails=5)
    assert len(moves(saver)) == 2


def test_a_script_moves_nothing_at_a_high_rate_that_the_host_names(saver, monkeypatch):
    monkeypatch.setattr(Members, "exit_rate", lambda members: 500_000)
    assert accept(saver, *FROM, fails=4)["error"]["code"] == "not-confirmed" and not moves(saver)


def at_a_terminal(monkeypatch, answers):
    monkeypatch.setattr("assent.cli.channel.accepting.is_started_by_hand", lambda: True)
    monkeypatch.setattr("assent.cli.channel.accepting.has_person", lambda call: True)
    monkeypatch.setattr("assent.cli.common.call.PassphraseSource.asks", True)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", lambda *_, **__: answers.pop(0))
    monkeypatch.setattr(Inviter, "_listen", lambda inviter, asked: iter(()))


def test_an_offer_that_high_fees_prevent_leaves_the_peers_command(saver, monkeypatch):
    at_a_terminal(monkeypatch, [])
    monkeypatch.setattr(SyncedWallet, "rate", lambda wallet: 5_000)
    printed = saver.printed("channel", "accept", "--call", saver.peer, "--bits", "9", *PASS)
    assert "lncli" in printed and not moves(saver)


@pytest.mark.parametrize("agrees", [False, True])
def test_a_terminal_asks_for_the_peer_and_offers_the_move(saver, monkeypatch, agrees):
    at_a_terminal(monkeypatch, answers := ["lnd.example", saver.peer, "yes" if agrees else "no"])
    printed = saver.printed("channel", "accept", "shop.example", *OPTIONS, *PASS, fails=5 if agrees else 0)
    assert not answers and len(moves(saver)) == agrees and ("lncli" in printed) != agrees
    if not agrees:
        saver.earn(saver.cluster.wallet, RESERVE_SATS)
        monkeypatch.setattr(Inviter, "called", lambda inviter: {})  # as after a day
        saver.cluster.accept()
        assert saver.cluster.status().channels[0].address == ADDRESS
