# tier: all
"""`assent channel open` gets its book and its coins, finds refusals first, and can give up an unmined funding."""

import re
import shutil
import time

import pytest
from msgspec.structs import replace
from worlds.channel_client import lay_down
from worlds.channel_savings import Saver, Unopened
from worlds.channels import SATS
from worlds.homely import PASS

from assent._client.payments.commands.command import PaymentCommand
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.judging import Judging
from lightning.log.state import Stage
from lightning.values import Refusal
from lightning.wire import messages as wire

RESERVE_SATS, FEE_SATS = 170_218, 308
NEEDED_SATS = SATS + FEE_SATS + RESERVE_SATS
FROM = ("--from", "vault")


@pytest.fixture
def saver(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, Unopened)
    saver = Saver(cluster, tmp_path, monkeypatch, capsys)
    saver.earn(cluster.savings, 5_000_000, 5_000_000)
    return saver


def text(result):
    return result["error"]["text"]


def moves(saver):
    return saver("payments", "--wallet", "vault")["payments"]


def offers(saver):
    return sum(isinstance(message, wire.OpenChannel) for message in saver.cluster.peer.heard)


def be_open(saver):
    saver.mine()
    saver.cluster.confirm()
    saver.cluster.run(ms=1_000)


def move(saver, *options, **amount):
    """Ask for a channel, let the owners approve its move late, and mine that."""
    saver.open(*FROM, *options, fails=5, **amount)
    saver.approve()
    assert saver.open(*FROM, *options, fails=5, **amount)["error"]["code"] == "channel-waiting"
    saver.mine()


def test_one_command_moves_the_exact_sum_deals_and_funds(saver, monkeypatch):
    sleep, saver.cluster.approves = time.sleep, True
    monkeypatch.setattr(time, "sleep", lambda seconds: (saver.mine(), sleep(seconds)))
    assert saver.open(*FROM, "--wait", "15s")["phase"] == "pending"
    be_open(saver)
    assert saver.cluster.balance_sats() == RESERVE_SATS
    assert saver("invoice", "create", "5000sat")["invoice"]


def test_repeats_interruptions_and_a_higher_fee_move_only_once(saver, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(PaymentCommand, "settle", interrupt)
        saver.open(*FROM, fails=130)
    saver.open(*FROM, sats=2 * SATS, fails=5)
    saver.open(fails=5)
    move(saver)
    assert saver.cluster.balance_sats() == NEEDED_SATS
    channel = saver.open(*FROM, "--fee", "6sat/vB")
    assert "another coin of 616sat" in saver.said
    assert saver.open(*FROM)["id"] == channel["id"]
    assert len(moves(saver)) == 1


def test_a_second_channel_gets_its_own_move_and_reserve(saver):
    move(saver)
    saver.open(*FROM)
    be_open(saver)
    move(saver, "--again")
    saver.open(*FROM, "--again")
    saver.mine()
    assert [coin.amount_sats for coin in saver.cluster.coins()] == [RESERVE_SATS, RESERVE_SATS]


def test_a_move_conflicts_with_the_withdrawn_one_before_it(saver):
    saver.open(*FROM, fails=5)
    [first] = moves(saver)
    saver("cancel", first["id"])
    move(saver, sats=SATS // 2)
    assert {payment["replaces"] for payment in moves(saver)} == {None, first["id"]}


def test_without_consent_nothing_moves_and_the_named_sum_suffices(saver, monkeypatch):
    monkeypatch.setattr("assent.cli.channel.funding.is_started_by_hand", lambda: True)
    monkeypatch.setattr("assent.cli.channel.funding.confirmed_by_user", lambda question: answers.pop())
    words, answers = ("channel", *saver.opening("--fee", "2sat/vB", "--wait", "0s"), *PASS), [False]
    saver.earn(saver.cluster.wallet, *5 * [20_000])
    saver.printed(*words, "--yes", fails=9)
    assert answers
    saver.printed(*words, fails=9)
    missing_sats = int(re.search(r"needs ([\d_]+)sat more", saver.said)[1])
    assert not answers and not moves(saver) and not saver.cluster.books
    saver.earn(saver.cluster.wallet, missing_sats)
    saver.printed(*words)
    assert offers(saver) == 1  # a peer may accept only one
    be_open(saver)
    assert saver.cluster.balance_sats() == RESERVE_SATS


def test_a_yes_at_the_terminal_moves_from_the_default_wallet(saver, monkeypatch):
    monkeypatch.setattr("assent.cli.channel.funding.is_started_by_hand", lambda: True)
    monkeypatch.setattr("assent.cli.channel.funding.confirmed_by_user", lambda question: True)
    saver.printed("channel", *saver.opening("--wait", "0s"), *PASS, fails=5)
    assert len(moves(saver)) == 1


@pytest.mark.parametrize(("rate_kvb", "missing_sats"), [(25_000, 526), (40_000, 102_458)])
def test_the_shortfall_for_being_paid_is_exact_at_the_members_rate(
    saver, monkeypatch, rate_kvb, missing_sats
):
    for module in ("policy.judging.lightning.exit_coins", "cluster.features.channels.signer.judging"):
        monkeypatch.setattr(f"{module}.exit_rate", lambda profile: rate_kvb if profile else 25_000)
    saver.earn(saver.cluster.wallet, SATS + 170_000)
    saver.open()
    assert f"another coin of {missing_sats:_}sat" in saver.said
    be_open(saver)
    assert f"{missing_sats:_}sat more" in text(saver("invoice", "create", "5000sat", fails=4))
    saver.earn(saver.cluster.wallet, missing_sats)
    assert saver("invoice", "create", "5000sat")["invoice"]


def test_members_that_lag_in_the_trial_still_judge_the_opening(saver, monkeypatch):
    def lag(*_):
        raise Refusal(NOT_READY, "behind")

    saver.earn(saver.cluster.wallet, 2 * SATS)
    monkeypatch.setattr(Judging, "try_proposal", lag)
    assert saver.open()["phase"] == "pending"


def test_too_little_for_a_forced_close_costs_no_book(saver):
    saver.earn(saver.cluster.wallet, SATS + 10_000)
    assert "needs 160_642sat more" in text(saver.open(fails=4))
    assert not saver.cluster.books


def test_what_rules_a_channel_out_is_found_before_coins_move_or_a_book_is_dealt(saver, monkeypatch):
    cluster, peer = saver.cluster, saver.cluster.peer

    def refuse(offer):
        peer.outbox.append(wire.Error(offer.channel_id, b"too small"))

    for change, exit_code, said in (
        ((cluster, "is_peer_up", False), 7, "cannot reach the peer at"),
        ((peer, "_on_OpenChannel", lambda offer: None), 7, "did not answer within 60 s"),
        ((peer, "_on_OpenChannel", refuse), 7, "too small"),
        ((peer, "limits", replace(peer.limits, delay=3_000)), 4, "3,000 blocks"),
        ((Judging, "dealers", lambda judging: ()), 4, "may not deal"),
        ((Members, "exit_rate", lambda members: 500_000), 4, "500sat/vB"),
    ):
        with monkeypatch.context() as patch:
            patch.setattr(*change)
            cluster.run(ms=5_000)
            assert said in text(saver.open(*FROM, fails=exit_code))
    assert "channels.max" in text(saver.open(*FROM, sats=17_000_000, fails=4))
    assert "the funder lacks" in text(saver.open(*FROM, sats=1_000, fails=4))
    for name in ("", "channels"):
        saver.open("--from", name, fails=2)
    assert "from wallet vault" in text(saver.open(*FROM, sats=15_000_000, fails=9))
    assert not moves(saver) and not cluster.books and not cluster.status().state.used_ids


@pytest.mark.parametrize("is_mined_after_all", [False, True])
def test_a_funding_that_is_not_mined_for_2016_blocks_can_be_cancelled(saver, is_mined_after_all):
    cluster = saver.cluster
    saver.earn(cluster.wallet, 2 * SATS)
    cancel = ("cancel", saver.open()["id"][:12], "--fee", "9sat/vB", "--wait", "5s")
    [funding] = saver.node.pool.values()
    saver.skip(2_015)
    assert saver(*cancel, fails=2)["error"]["code"] == "funding-not-replaceable"
    saver.skip(1)
    cluster.approves = True
    saver(*cancel)
    assert "assent cancel" in saver.channel("show", cancel[1])["trouble"]
    if is_mined_after_all:
        saver.node.pool = {funding.txid: funding}
        be_open(saver)
        assert saver.open()["phase"] == "open"
    else:
        saver.mine()
        assert saver("balance", "--wallet", "channels")["available_sats"] == 2 * SATS - 999
        saver.skip(6)
        assert saver.open()["id"][:12] != cancel[1]
        assert cluster.status().state.channels[0].stage is Stage.FUNDING


def test_a_client_that_has_forgotten_its_first_move_is_not_held_for_the_next(saver):
    copy = shutil.copytree("client", "copy")
    move(saver)
    saver.open(*FROM)
    be_open(saver)
    shutil.rmtree("client")
    shutil.copytree(copy, "client")
    for wallet in ("vault", "channels"):
        saver("service", "resume", "--wallet", wallet, "--next-index", "5", "--forget-keys")
    move(saver, "--again")
    assert saver.open(*FROM, "--again")["phase"] == "pending"
