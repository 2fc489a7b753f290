# tier: all
"""The export, the history and the balance of a channel wallet agree with the chain and with the peer."""

import os
import sys
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_accounts import CHANNELS, CLOSES, HTLCS, Story
from worlds.channel_members import HOST
from worlds.homely import PASS

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.payment_state.events.event_log import EventLog
from assent.phone.reports import overview
from cluster.features.channels.host.money import Settlements
from cluster.features.channels.host.paying.pending import TRY_FOR_MS
from cluster.features.channels.protocol.accounts import Settlement
from cluster.features.phone.device.wallet.first_device import OVERVIEW, FirstDevice, OverviewRecord
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.requests.service.wallet_payloads import Overview
from lightning.bolt3.tx import Input, Output, Tx
from taproot import WalletPath

ENDINGS = [(how, htlc) for htlc in HTLCS for how in CLOSES if "force" in how or not htlc]


@pytest.fixture
def story(tmp_path, monkeypatch, capsys):
    return Story(tmp_path, monkeypatch, capsys)


def costs_msat(story):
    costs = (row for row in story.rows() if row["kind"] == "channel-fee")
    return [1000 * int(row["fee"] or 0) + int(row["channel_fee_msat"] or 0) for row in costs]


def deposit(story, path, source, sats):
    cluster = story.cluster
    cluster.blocks.unspent[source, 0] = Output(sats + 1_000, b"")
    script = cluster.wallet.public.script(path)
    cluster.blocks.offer(Tx((Input(source, 0, 1, (b"signature", b"key")),), (Output(sats, script),)))
    story.mine()
    story.tally["deposit"] += 1000 * sats


def end(story, how, htlc):
    story.close(how, htlc)
    if story.draw.random() < 0.5:
        story.mine(100)
    story.check()


@pytest.mark.parametrize("seed", range(int(os.environ.get("ASSENT_CHANNEL_HISTORIES", "4"))))
def test_a_random_history_adds_up_to_coins_plus_channels(seed, tmp_path, monkeypatch, capsys):
    story = Story(tmp_path, monkeypatch, capsys, seed, books=3)
    draw = story.draw
    endings = (ENDINGS[(3 * seed + n) % len(ENDINGS)] for n in range(3))
    for turn in range(3):
        if turn:
            story.turn_to()
        if turn and draw.random() < 0.6:
            # A forced close may have used the small coin, and the members keep one for the open channels.
            deposit(story, WalletPath(0, 0), bytes([turn]) * 32, 200_000)
            story.fund(draw.randrange(400_000, 900_000))
            story.cluster.confirm()
            story.pay(draw.randrange(32_000_000, 35_000_000))
        elif turn:
            story.accept(draw.randrange(400_000, 900_000), draw.randrange(50_000_000, 200_000_000))
        for _ in range(draw.randrange(4)):
            if draw.random() < 0.4:
                story.pay(draw.randrange(1_000, 4_000_000))
            else:
                story.be_paid(sats := draw.randrange(1, 2_000), draw.choice([0, draw.randrange(1000 * sats)]))
        story.check()
        if turn != seed % 2 and draw.random() < 0.5:  # so two channels always overlap
            end(story, *next(endings))
    story.turn_to()
    for peer in draw.sample(list(story.others), len(story.others)):
        story.turn_to(peer)
        end(story, *next(endings))
    story.purse.lose_database()
    story.check(asks_host=False)


def test_a_channel_is_in_the_balance_from_its_funding_until_its_coins_are_back(story):
    story.close("peer agrees")
    story.fund(712_345)
    assert story.held() == {"opening": 712_345}
    story.purse.printed("balance")
    assert "712_345sat in channels that are opening" in story.purse.said
    story.cluster.confirm()
    story.pay(30_000_400)
    assert story.held() == {"open": 682_344}
    story.begin_close("we agree")
    story.check()
    assert story.held() == {"closing": 682_344}
    story.mine()
    story.check(0, asks_host=False)
    assert costs_msat(story) == [400_600]
    with story.purse.opened() as (_, wallet):
        assert overview(wallet, "", 5).history[0].channel_kind == "channel-close"
        deposits = {event.deposit.sats for event in EventLog(wallet.book).after(None, 99) if event.deposit}
    assert not deposits & {300_000, 681_944}
    assert "cost of closing a channel" in story.purse.printed("history", *CHANNELS)


def test_a_period_opens_with_what_was_in_channels(story):
    story.be_paid(4_000, 3_000_000)
    [opening] = story.rows("--from", "2100-01-01")
    assert opening["channel_balance_msat"] == "307000000"


def test_an_anchor_child_is_a_fee(story):
    story.peer.set_fee(253)
    story.cluster.wait(lambda: story.peer.is_quiet)
    story.close("we force")
    story.check()
    assert len(costs_msat(story)) == 2


def test_returned_coins_count_once_before_the_host_is_asked(story):
    story.check()
    before_sats = story.cluster.balance_sats()
    story.close("peer forces")
    story.check(1000 * (before_sats + 300_000 - story.cluster.balance_sats()), asks_host=False)
    story.check()


def test_a_reorganised_close_returns_to_the_channel_and_its_rival_counts_once(story):
    commitment = story.peer.commitment_tx()
    story.begin_close("we agree")
    story.mine()
    story.check(0)
    story.undo(1)
    story.check(asks_host=False)
    assert (story.held(), costs_msat(story)) == ({"closing": 300_000}, [])
    story.cluster.blocks.offer(commitment)
    story.finish_close()
    story.check()


def test_a_push_counts_only_while_a_block_has_its_funding(story):
    story.check()
    [funding] = story.undo(6)
    story.mine()
    push_msat = story.tally.pop("push")
    story.check(0)
    story.cluster.blocks.offer(funding)
    story.mine()
    story.tally["push"] = push_msat
    story.check()


def test_a_penalty_is_a_gain(story):
    revoked = story.peer.commitment_tx()
    story.be_paid(2_000)
    before_sats = story.cluster.balance_sats()
    story.cluster.blocks.offer(revoked)
    story.finish_close()
    story.tally["channel-gain"] = 1000 * (story.cluster.balance_sats() - before_sats - 302_000)
    story.check()


def test_a_channel_that_came_and_went_while_the_client_was_off_is_complete(story):
    story.close("we agree")
    story.mine(100)
    story.cluster.restart(HOST)
    assert not story.cluster.status().state.channels
    story.check()
    assert costs_msat(story) == [400_000]


def test_what_an_older_host_did_not_keep_is_unexplained(story, monkeypatch):
    monkeypatch.setattr(Settlements, "shown", lambda _: ())
    story.close("we agree")
    story.mine(100)
    story.tally["unexplained"] = story.tally.pop("push") - 400_000
    story.check()


def test_the_payment_of_another_client_is_booked_and_no_closing_fee(story):
    story.cluster.pay_invoice(story.cluster.peer_invoice(7_000_000)[0])
    story.tally["invoice"] = -7_000_000
    story.check()
    story.close("we agree")
    story.check()
    assert costs_msat(story) == [400_000]


def test_a_host_can_neither_write_a_channel_off_nor_invent_one(story):
    status = story.cluster.status()
    closed = replace(status.channels[0], phase=ChannelPhase.CLOSED)
    channels = closed, replace(closed, channel=bytes(32))
    settlements = tuple(Settlement(hosted.channel, 5, 5, 5) for hosted in channels)
    with story.purse.opened() as (_, wallet):
        store_accounts(wallet.ledger, replace(status, channels=channels, settlements=settlements))
    story.check(asks_host=False)


def test_a_host_cannot_put_money_into_a_channel_that_has_left_the_log(story):
    story.close("we agree")
    story.mine(100)
    status = story.cluster.status()
    [hosted] = status.channels
    hosted = replace(
        hosted, sats=10**9, funding=(bytes(32), 0), view=replace(hosted.view, returned_sats=10**9)
    )
    settlement = Settlement(hosted.channel, 0, 10**12, 0)
    with story.purse.opened() as (_, wallet):
        store_accounts(
            wallet.ledger, replace(status, channels=(hosted,), settlements=(settlement,), tip=2**31)
        )
    assert story.held() == {}


def test_a_strangers_payment_to_a_change_address_is_a_deposit(story):
    story.check()
    cluster = story.cluster
    closing_index = cluster.status().state.channels[0].proposal.closing_index

    def give(index, source):
        deposit(story, WalletPath(1, index), source, 1_000)
        story.check()

    give(closing_index, b"a" * 32)
    give(closing_index + 1, b"b" * 32)
    story.close("peer forces")
    give(closing_index, b"c" * 32)


def test_books_that_may_be_stale_say_so_and_one_command_completes_them(story):
    story.cluster.run(ms=120_000)
    for command in ("export", "history"):
        story.purse.printed(command, *CHANNELS)
        assert "assent channel list" in story.purse.said
    invoice = story.purse("invoice", "create", "4000sat")["invoice"]
    story.cluster.be_paid(SimpleNamespace(invoice=invoice))
    story.tally["received"] = 4_000_000
    story.check()
    story.purse.printed("export")
    assert "balances" not in story.purse.said


def test_other_devices_get_the_sums_and_the_moves(story, monkeypatch):
    story.close("we agree")
    story.fund(712_345)
    story.cluster.confirm()
    story.check()
    purse, things = story.purse, {}
    with purse.opened() as (_, wallet):
        answers = {Overview: overview(wallet, "", 5)}

    things[OVERVIEW + story.cluster.wallet.wallet_id.hex()] = encode(OverviewRecord(0, answers[Overview]))
    phone = FirstDevice(None, SimpleNamespace(things=things), None, None)
    assert [entry["stage"] == "moved" for entry in phone.cached(story.cluster.wallet)["history"]] == [
        True,
        True,
        False,
    ]

    own = purse("balance", *CHANNELS)["in_channels"]
    answers[Overview] = replace(answers[Overview], history=())

    def service(call, name):
        wallet = story.cluster.wallet if name else story.cluster.savings
        return SimpleNamespace(wallet=wallet, ask=lambda wish, kind: answers[kind])

    listed = [SimpleNamespace(name="channels", scheme=story.cluster.wallet.charter.spec, stage="complete")]
    monkeypatch.setattr(
        "assent._client.datadir.wallets.process_of", lambda _: SimpleNamespace(wallets=lambda: listed)
    )
    monkeypatch.setattr("assent.cli.money.balance.is_relayed", lambda call: True)
    monkeypatch.setattr("assent.cli.money.relayed.first_device", service)
    assert purse("balance", *CHANNELS)["in_channels"] == own
    purse.printed("balance")
    assert "712_345sat in open channels" in purse.said
    available_sats = story.cluster.balance_sats() - 200_000
    assert f"wallet channels: {available_sats:_}sat available, 200_000sat kept to close" in purse.said


def test_two_closes_in_one_block_each_count_once(story):
    first = story.peer
    story.turn_to()
    story.accept(500_000, 300_000_000)
    story.check()
    story.cluster.blocks.offer(first.commitment_tx())
    first.forget()
    story.close("peer forces")
    story.check()
    assert len(costs_msat(story)) == 2


@pytest.mark.parametrize(
    ("words", "fails"),
    [
        (("channel", "list", *PASS), False),
        (("channel", "list", *PASS), True),
        (("invoice", "create", "1sat"), False),
    ],
)
def test_a_payment_that_ends_after_its_command_is_caught_up(story, words, fails):
    story.pay(1_000)  # members that have just started are slow
    story.cluster.ends.clear()
    purse, story.peer.network.is_holding = story.purse, True
    purse.printed("pay", story.cluster.peer_invoice(9_000_000)[0], "--yes", "--wait", "5s", fails=5)
    said = purse.said
    story.cluster.run(ms=TRY_FOR_MS if fails else 0)  # until then the host would try again
    story.peer.release(fail=fails)
    story.cluster.wait(lambda: story.cluster.ends)
    story.cluster.run(ms=120_000)  # newer figures get no advice
    purse.printed("payments", *CHANNELS)
    said += purse.said
    purse(*words)
    story.tally["invoice"] -= 0 if fails else 9_000_000
    story.check(asks_host=False)
    assert purse("payments", *CHANNELS)["payments"][-1]["status"] == ("failed" if fails else "confirmed")
    assert "not approved" not in said and "assent channel list" in said


def test_catching_up_starts_no_payment(story, monkeypatch):
    purse, cluster = story.purse, story.cluster
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.channels.payments.driver.PaymentDriver._send", lambda *_: None)
        purse("pay", cluster.peer_invoice(9_000)[0], "--wait", "0s", fails=5)
    purse.queue({"queued": cluster.peer_invoice(8_000)[0]})
    story.channel("list")
    cluster.run(ms=5_000)
    assert not cluster.payments and story.owned_msat() == 300_000_000


@pytest.mark.parametrize("is_viewer", [False, True])
def test_the_plain_balance_names_the_coins_of_the_channel_wallet(story, monkeypatch, is_viewer):
    story.close("we agree")
    monkeypatch.setattr("cluster.process.party.Party.is_viewer", is_viewer)
    story.purse.printed("balance")
    assert f"wallet channels: {story.cluster.balance_sats():_}sat available" in story.purse.said


def test_a_terminal_gets_one_notation_for_amounts(story, monkeypatch):
    story.pay(20_000_000)
    story.pay(1_000_500)
    story.be_paid(2_000, 1_000_000)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    text = story.purse.printed("history", *CHANNELS)
    assert "(20,000 sat)" in text and "-1,000,500 msat" in text and "_000" not in text
