# tier: all
"""What the commands that open and close a channel ask and advise, and how long they wait."""

import re
import time

import pytest
from worlds.channel_client import lay_down
from worlds.channel_savings import Saver, Unopened
from worlds.channels import ADDRESS, SATS
from worlds.homely import PASS

from assent._client.payments.commands.command import PaymentCommand
from assent.cli.money.paying import _Owner
from cluster.features.channels.host.log.members import Members

FROM = ("--from", "vault")


@pytest.fixture
def saver(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, Unopened)
    saver = Saver(cluster, tmp_path, monkeypatch, capsys)
    saver.earn(cluster.savings, 5_000_000)
    return saver


@pytest.fixture
def typed(saver, monkeypatch):
    """Return a function that opens a channel at a locked terminal, and returns how each plan was confirmed."""
    confirm, answers = _Owner.confirm, []

    def noted(owner):
        answers.append("yes" if owner._keys else "passphrase")
        confirm(owner)

    def typed(*options, sats=SATS, fails=0):
        answers.clear()
        words = saver.opening("--fee", "2sat/vB", "--wait", "0s", *options, sats=sats)
        saver.printed("channel", *words, fails=fails)
        return answers

    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", lambda *_, **__: "yes")
    monkeypatch.setattr(_Owner, "confirm", noted)
    monkeypatch.setattr("assent._client.channels.opening.preparing.warn_if_host_needed", lambda *_: False)
    return typed


def open_one(saver):
    saver.earn(saver.cluster.wallet, SATS + 171_000)
    channel = saver.open()
    saver.mine()
    saver.cluster.confirm()
    saver.cluster.run(ms=1_000)
    return channel["id"]


@pytest.mark.parametrize("rate_kvb", [25_000, 90_000])
def test_the_first_sums_suffice_beside_an_open_channel(saver, typed, monkeypatch, rate_kvb):
    open_one(saver)
    monkeypatch.setattr(Members, "exit_rate", lambda members: rate_kvb)
    assert not typed(sats=200_000, fails=9)
    sums = re.findall(r"(?:needs|a coin of) ([\d_]+)sat", saver.said)
    saver.earn(saver.cluster.wallet, *map(int, sums))
    assert len(typed(sats=200_000)) == 1 and "another coin" not in saver.said


def test_coins_without_the_reserve_get_no_plan_but_the_move(saver, typed):
    open_one(saver)
    assert not typed(sats=100_000, fails=4)
    assert typed(*FROM, sats=100_000, fails=5) == ["yes"]
    assert saver.said.count("open a channel of") == 1


def test_a_person_confirms_after_the_trial_and_a_script_with_the_passphrase(saver, typed, monkeypatch):
    saver.earn(saver.cluster.wallet, 20 * SATS)
    with monkeypatch.context() as patch:
        patch.setattr("assent.cli.channel.funding.is_started_by_hand", lambda: True)
        assert not typed(sats=17 * SATS, fails=4)
    assert typed() == ["passphrase"]


@pytest.mark.parametrize("has_coins", [False, True])
def test_a_silent_peer_does_not_prolong_an_opening(saver, monkeypatch, has_coins):
    saver.earn(saver.cluster.wallet, 2 * SATS if has_coins else 1_000)
    monkeypatch.setattr(saver.cluster.peer, "_on_OpenChannel", lambda offer: None)
    started = time.monotonic()  # the cluster's clock
    saver.open(*FROM, "--wait", "8s", fails=5)
    assert 8 <= time.monotonic() - started < 12
    assert has_coins or saver.said.count("still waiting") == 1


def test_a_silent_peer_does_not_prolong_a_close(saver, monkeypatch):
    channel_id = open_one(saver)
    monkeypatch.setattr(saver.cluster.peer, "_on_Shutdown", lambda message: None)
    started = time.monotonic()
    saver.channel("close", channel_id, "--fee", "2sat/vB", "--wait", "5s", fails=5)
    assert 5 <= time.monotonic() - started < 8


def test_an_interruption_names_only_a_channel_that_exists(saver, typed, monkeypatch):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    monkeypatch.setattr(PaymentCommand, "settle", interrupt)
    typed(*FROM, fails=130)
    assert "channel close" not in saver.said and "assent payments --wallet vault" in saver.said
    saver.earn(saver.cluster.wallet, 2 * SATS)
    typed(fails=130)
    assert f"channel close {saver.cluster.status().channels[0].channel.hex()[:12]}`" in saver.said


def test_both_ways_to_a_channel_ask_for_a_backup_and_no_needless_step(saver):
    backup = "assent backup show --wallet channels --out"
    assert "make one with" not in saver.printed("channel", "list", *PASS)
    open_one(saver)
    assert backup in saver.said
    saver.channel("deal", "--bits", "9")
    said = saver.printed(
        "channel", "accept", "--call", f"{saver.cluster.peer.node_id.hex()}@{ADDRESS}", *PASS
    )
    assert backup in said and "may receive less" in said
