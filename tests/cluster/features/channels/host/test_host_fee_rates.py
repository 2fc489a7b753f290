# tier: all
"""A channel pays while its fee rate rises and falls, whichever side funds it."""

from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, OTHER
from worlds.channels import SATS, Cluster
from worlds.mainnet_channels import MainnetCluster

from assent._client.channels.status.health import health_of
from assent._client.channels.totals import totals_of
from cluster.features.channels.host.receiving.receiving import Receiver
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.host.updating import fee_following
from cluster.features.channels.protocol.clients.abilities import abilities_of
from cluster.features.channels.protocol.clients.payments import AskQuote, PayInvoices
from cluster.protocol.requests.service.channel_results import ChannelCondition
from cluster.signer.node.owner_commands import Freeze
from lightning.log import fee_rates
from lightning.log.state import SetFee
from lightning.views import Ending
from lightning.wire import messages as wire

SAT_VB, MSAT = 250, 5_000_000


@pytest.fixture
def no_pause(monkeypatch):
    monkeypatch.setattr(fee_following, "EVERY_MS", 0)


def mainnet(**options):
    return MainnetCluster(**options).cap().linked()


def funded(sats=SATS, **options):
    """Return a channel that we have opened at 10 sat/vB, and in which the peer has a balance."""
    world = mainnet(**options).open(sats)
    assert pays(world, 40_000_000)
    return world


def is_paid(world, invoice=None, ms=30_000):
    [htlc_id] = world.peer.pay((invoice or world.invoice(MSAT)).invoice, world.blocks.tip + 147)
    world.run(lambda: htlc_id in world.peer.results, ms=ms)
    return isinstance(world.peer.results.get(htlc_id), bytes)


def pays(world, msat=MSAT):
    return world.pay_invoice(world.peer_invoice(msat)[0]).preimage


def blocks_pay(world, sat_vb):
    world.feerate = int(sat_vb * SAT_VB)
    world.mine()


def reaches(world, sat_vb):
    world.wait(lambda: world.peer.is_quiet and world.channel.ours[-1].balances.feerate == sat_vb * SAT_VB)


def rates_heard(world):
    return [update.feerate / SAT_VB for update in world.peer.received if isinstance(update, wire.UpdateFee)]


def ability(world):
    return abilities_of(world.status(), world.group.w)[world.channel_id]


def warnings(world):
    return {each.code for each in totals_of(world.status(), world.group.w).warnings} - {"no-hint"}


# Where the peer funds.


def test_a_channel_goes_on_when_its_peer_sets_a_rate_above_the_policys():
    world = Cluster().accept()
    invoice = world.invoice(5_000_000)
    world.peer.set_fee(3 * world.channel.proposal.bounds.max_feerate)
    world.run(ms=2_000)
    world.cut()
    assert is_paid(world, invoice), world.shown().trouble


def test_a_fee_above_the_cap_is_never_signed_and_the_channel_goes_on_once_it_falls():
    world = Cluster().accept()
    invoice, rate = world.invoice(5_000_000), world.peer.balances.feerate
    world.peer.set_fee(100 * world.channel.proposal.bounds.max_feerate)
    world.run(ms=2_000)
    assert world.peer.balances.feerate == rate
    world.peer.set_fee(rate)
    world.cut()
    assert is_paid(world, invoice), world.shown().trouble


def test_the_peers_rate_rises_and_falls_and_the_channel_is_paid_throughout():
    world = mainnet().accept(1_500_000)
    for sat_vb in (50, 51, 495, 92, 2):
        world.peer.set_fee(sat_vb * SAT_VB)
        assert is_paid(world)
        reaches(world, sat_vb)
        if sat_vb <= 50:
            assert pays(world) and not warnings(world)
        else:
            assert warnings(world) == {"high-fee"}
            assert ability(world).sendable_msat == 0 < ability(world).receivable_msat
            assert "commitment_rate" in repr(world.ask_news(AskQuote(world.peer_invoice(MSAT)[0], 5_000)))
    assert wire.Warn not in map(type, world.peer.heard)


@pytest.mark.parametrize("has_rule", [True, False])
def test_above_the_cap_the_host_says_why_and_accepts_no_htlc_that_it_could_not_settle(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(Receiver, "_stop", lambda *_: None)
    world = mainnet().accept(1_500_000)
    invoice = world.invoice(MSAT)
    [htlc_id] = world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.peer.set_fee(1_000 * SAT_VB)
    world.run(ms=3_000)
    assert bool(world.status().state.accepted) != has_rule and htlc_id not in world.peer.results
    world.restart(HOST)
    world.wait(lambda: world.hosted().parts.log.is_working)
    world.connect()
    world.wait_for(lambda shown: shown.trouble and shown.trouble.tag == Trouble.FEE_CAP)
    assert (ability(world).condition, ability(world).receivable_msat) == (ChannelCondition.HALTED, 0)
    assert "141,100 sat" in ability(world).hindrances[0].why
    world.peer.set_fee(20 * SAT_VB)
    reaches(world, 20)
    assert sha256(world.peer.results[htlc_id]).digest() == invoice.payment_hash
    assert world.shown().trouble is None and wire.Warn not in map(type, world.peer.heard)


@pytest.mark.parametrize(
    ("sat_vb", "code", "ending"),
    [(400, "channel-fee-high", Ending.MUTUAL), (1_000, "channel-halted", Ending.OURS)],
)
def test_a_rate_that_stays_high_raises_an_alarm_whose_command_closes_the_channel(sat_vb, code, ending):
    def findings():
        return {it.code: it for it in health_of(world.wallet, world.roster, world.status(), []).findings}

    world = mainnet().accept(1_000_000)
    assert code not in findings()
    world.peer.set_fee(sat_vb * SAT_VB)
    world.run(ms=2_000)
    world.mine(13)
    world.run(ms=2_000)
    alarm = findings()[code]
    assert alarm.severity == "warning" and "`assent channel close " in alarm.do
    assert not ability(world).receivable_msat and world.shown().view.ending is None
    world.close(force="--force" in alarm.do)
    assert world.finish().view.ending is ending


def test_an_exit_at_the_highest_rate_returns_our_whole_balance_and_spends_no_wallet_coin():
    world = mainnet().accept()
    world.peer.set_fee(fee_rates.MAX_PEER_FEERATE)
    world.wait(lambda: world.channel.taken)
    coins = set(world.coins())
    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    for _ in range(8):  # a child that outbid such a parent would burn our coins
        world.blocks.mempool.clear()
        world.mine()
        world.run(ms=1_000)
    view = world.finish().view
    assert (
        view.ending is Ending.OURS and 299_000 < view.returned_sats < 300_000 and coins < set(world.coins())
    )


# Where we fund.


def test_our_rate_follows_the_blocks_within_its_range_and_the_channel_pays_throughout(no_pause):
    world = funded()
    for reported, expected in ((12.4, 10), (12.5, 12.5), (400, 50), (38, 50), (37.5, 37.5), (1, 10)):
        blocks_pay(world, reported)
        assert is_paid(world) and pays(world)
        reaches(world, expected)
    assert rates_heard(world) == [12.5, 50, 37.5, 10]
    world.close()
    assert world.finish().view.returned_sats == SATS - 40_000 - 400


def test_we_set_one_rate_in_an_hour_also_across_a_restart():
    world = funded()
    blocks_pay(world, 30)
    reaches(world, 30)
    world.snapshot(HOST)
    world.restart(HOST)
    world.advance(3_500_000)
    blocks_pay(world, 15)
    world.run(ms=30_000)
    assert pays(world) and rates_heard(world) == [30]
    world.advance(100_000)
    reaches(world, 15)


def test_a_rise_leaves_a_small_channel_most_of_what_it_could_send_and_room_for_all_htlcs_of_the_peer():
    world = funded(100_000)
    before_msat = ability(world).sendable_msat
    blocks_pay(world, 50)
    world.wait(lambda: rates_heard(world) and world.peer.is_quiet)
    assert 0.75 * before_msat <= ability(world).sendable_msat < before_msat
    assert pays(world, ability(world).sendable_msat)
    assert {type(each) for each in world.be_paid(world.invoice(9_000_000), *[360_000] * 25)} == {bytes}


def test_our_rate_falls_as_our_balance_is_spent_but_not_with_each_payment(no_pause):
    world = funded(100_000)
    blocks_pay(world, 15)
    reaches(world, 15)
    blocks_pay(world, 50)
    assert pays(world)
    world.run(ms=15_000)
    assert rates_heard(world) == [15]
    assert pays(world, ability(world).sendable_msat)
    reaches(world, 10)
    assert pays(world)


def test_a_frozen_wallet_follows_the_rate_is_paid_and_exits_at_it():
    world = funded()
    invoice = world.invoice(MSAT)
    for name in world.node_names:
        world.answer(name, Freeze(world.group.wallet_id))
    blocks_pay(world, 30)
    reaches(world, 30)
    assert is_paid(world, invoice)
    reaches(world, 30)
    world.close(force=True)
    view = world.finish().view
    assert view.ending is Ending.OURS and view.returned_sats > SATS - 50_000


def test_a_rate_goes_between_the_htlcs_of_waiting_payments():
    world = funded()
    orders = [world.order(world.peer_invoice(MSAT)[0]) for _ in range(4)]
    world.ask_news(PayInvoices(tuple(request for _, request in orders)))
    blocks_pay(world, 30)
    assert all(end.preimage for end in world.settle_orders(*orders))
    reaches(world, 30)


@pytest.mark.parametrize("loss", ["cut", "restart"])
def test_our_rate_is_sent_again_after_a_loss_at_any_of_its_messages(no_pause, loss):
    world = funded()
    for count, sat_vb in enumerate((20, 40, 20, 40, 20)):
        left = iter(range(count, -1_000, -1))

        def lose(*ends, left=left):
            if "peer" in ends and next(left) == 0:
                world.cut() if loss == "cut" else world.restart(HOST)

        world.on_message = lose
        blocks_pay(world, sat_vb)
        reaches(world, sat_vb)
        assert next(left) < 0
    assert rates_heard(world) == [20, 40, 20, 40, 20] and pays(world)


def test_a_new_host_sends_the_rate_that_the_old_one_has_logged():
    world = funded()
    world.shelves[OTHER] |= world.books
    blocks_pay(world, 30)
    world.wait(lambda: SetFee(30 * SAT_VB) in world.channel.signed)
    world.stop(HOST)
    assert not rates_heard(world)
    world.hand_to(OTHER)
    reaches(world, 30)
    assert is_paid(world)


def test_the_peers_shutdown_may_cross_our_rate(no_pause):
    world = funded()
    blocks_pay(world, 30)
    world.wait(lambda: world.channel.signed)
    world.peer.shut_down()
    blocks_pay(world, 50)
    assert world.finish().view.ending is Ending.MUTUAL and rates_heard(world) == [30]


def test_a_revoked_commitment_at_another_rate_is_punished():
    world = funded()
    revoked = world.peer.commitment_tx()
    blocks_pay(world, 30)
    reaches(world, 30)
    world.blocks.offer(revoked)
    view = world.finish().view
    assert view.ending is Ending.REVOKED and view.returned_sats > SATS - 20_000


def test_one_member_cannot_move_our_rate():
    world = funded()
    world.tamper = lambda member, order, reply: (
        replace(reply, feerate=12_500) if (member, order) == (0, None) else reply
    )
    world.mine()
    world.run(ms=15_000)
    assert not rates_heard(world)
