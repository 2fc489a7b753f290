"""Attack 21 by changes of the fee rate: the peer's where it funds, and a hostile host's where we do.

The channels have mainnet's `commitment_rate` of 50 sat/vB, and open at 10.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_log import BOUNDS, tag_of
from worlds.paying_log import World
from worlds.removed_rules import check_only_its_rule_stops, each_of, whole

from lightning.bolt3 import commitment
from lightning.log import capacity, fee_rates, queries, sessions
from lightning.log.state import SetFee, Settle
from lightning.log.tags import Tag
from policy.profile.channels import MAINNET_COMMITMENT_RATE

SAT_VB, SATS, CAP_SATS, OURS_SATS = 250, 1_500_000, 141_100, 200_000
OPENING, HIGHEST = 10 * SAT_VB, MAINNET_COMMITMENT_RATE // 4
CORE_LIMIT = 10_000 * SAT_VB


def opened(sats=SATS, **changes):
    return World(2, 3).open(sats=sats, bounds=replace(BOUNDS, max_feerate=HIGHEST), **changes)


def funded(ours_sats=500_000, **changes):
    world = opened(1_000_000, we_fund=True, **changes)
    world.peer_settles(world.pay(world.payment(1_000 * (1_000_000 - ours_sats))))
    world.exchange()
    return world


def peer_sends(world, feerate=None, htlcs=0):
    for _ in range(htlcs):
        world.peer.add()
    if feerate is not None:
        world.peer.set_fee(feerate)
    world.receive()
    return world


def their_fee_sats(world):
    return sessions.their_commitment(world.channel, world.channel.theirs[-1].number).tx.fee_sats()


def our_exit(world):
    ours = world.channel.ours[-1]
    return world.exit_tx(ours, world.exit_openings(ours, world.everyone))


def rate_of(tx):
    return tx.fee_sats() * 1_000 // tx.weight()


# Where the peer funds.


def pass_the_cap_by_the_rate():
    world = peer_sends(opened(), 584 * SAT_VB)
    world.update()
    assert their_fee_sats(world) > CAP_SATS


def pass_a_tenth_of_a_small_channel():
    world = peer_sends(opened(400_000), 166 * SAT_VB)
    world.update()
    assert 40_000 < their_fee_sats(world) < CAP_SATS


def pass_the_cap_by_adds_after_a_high_rate():
    world = peer_sends(opened(), 495 * SAT_VB, htlcs=1)
    assert tag_of(world.exchange) is None
    peer_sends(world, htlcs=1).update()
    assert their_fee_sats(world) > CAP_SATS


def pass_the_cap_by_crossing_updates():
    """The peer signs a rate that would fit alone, before it has seen our two HTLCs."""
    world = opened()
    payment = world.payment()
    adds = (world.add(payment, payment.msat // 2, nth=nth) for nth in range(2))
    world.update(*adds, before=(world.approval(payment),))
    peer_sends(world, 495 * SAT_VB).commit(world.peer.revoke())
    assert not world.channel.ours[-1].balances.htlcs
    world.update()
    assert their_fee_sats(world) > CAP_SATS


def add_our_htlc_at_a_high_rate():
    world = peer_sends(opened(), HIGHEST + 1)
    world.pay()
    assert world.channel.theirs[-1].balances.htlcs


def stop_our_exit_by_a_rate_that_we_never_sign():
    assert rate_of(our_exit(peer_sends(opened(16_000_000), 11_000 * SAT_VB))) > CORE_LIMIT


# Where we fund.


def go_below_the_opening_rate():
    world = funded()
    world.update(SetFee(OPENING - 1))
    world.exchange()
    assert world.channel.ours[-1].balances.feerate < OPENING


def go_above_the_cap():
    world = funded()
    world.update(SetFee(HIGHEST + 1))
    world.exchange()
    assert world.channel.ours[-1].balances.feerate > HIGHEST


def settle_across_a_rise(world, feerate, *adds, before=()):
    """Return the tag that refuses the settle of an accepted HTLC, after 29 more have crossed our rise."""
    world.commit(world.be_offered(world.invoice()))
    world.update(SetFee(feerate), *adds, before=before)
    peer_sends(world, htlcs=29).commit(world.peer.revoke())
    return tag_of(world.update, Settle(0))


def block_a_settle_by_a_rise():
    assert settle_across_a_rise(funded(40_000), HIGHEST) == Tag.FEE_RANGE


def block_a_settle_by_a_rise_beside_an_htlc():
    world = funded(100_000)
    payment = world.payment(60_000_000)
    assert (
        settle_across_a_rise(world, HIGHEST, world.add(payment), before=(world.approval(payment),))
        == Tag.FEE_RANGE
    )


def set_241_rates_without_a_take_and_restart_a_member():
    world = funded()
    for count in range(241):
        world.commit(world.signing(SetFee(OPENING + 1 + count)))
        world.commit(world.peer.revoke())
    with pytest.raises(ValueError, match="240"):
        world.members[0].restart()


def set_two_rates_at_once():
    """Only the last would be judged."""
    world = funded()
    world.update(SetFee(1), SetFee(HIGHEST))
    assert len(world.channel.signed) == 2


def without(name, module=fee_rates):
    return lambda patch: patch.setattr(module, name, lambda *_: None)


ATTACKS = [
    whole(Tag.FEE_RANGE, pass_the_cap_by_the_rate, without("check_cap")),
    whole(Tag.FEE_RANGE, pass_a_tenth_of_a_small_channel, without("check_cap")),
    whole(Tag.FEE_RANGE, pass_the_cap_by_adds_after_a_high_rate, without("check_cap")),
    whole(Tag.FEE_RANGE, pass_the_cap_by_crossing_updates, without("check_cap")),
    whole(Tag.FEE_RANGE, add_our_htlc_at_a_high_rate, without("is_rate_high", capacity)),
    whole(
        Tag.FEE_RANGE,
        stop_our_exit_by_a_rate_that_we_never_sign,
        lambda patch: patch.setattr(fee_rates, "MAX_PEER_FEERATE", 2**32),
    ),
    whole(Tag.FEE_RANGE, go_below_the_opening_rate, without("check_range")),
    whole(Tag.FEE_RANGE, go_above_the_cap, without("check_range")),
    whole(Tag.RESERVE, block_a_settle_by_a_rise, without("check_affordable")),
    whole(Tag.FEE_RANGE, block_a_settle_by_a_rise_beside_an_htlc, without("check_no_adds")),
    whole(Tag.FEE_RANGE, set_241_rates_without_a_take_and_restart_a_member, without("check_single")),
    whole(Tag.FEE_RANGE, set_two_rates_at_once, without("check_single")),
]


@each_of(ATTACKS)
def test_only_its_rule_stops_an_attack_by_the_fee_rate(attack):
    check_only_its_rule_stops(attack)


@pytest.mark.parametrize("has_rule", [True, False])
def test_a_rate_that_we_took_and_never_signed_does_not_lower_our_output(monkeypatch, has_rule):
    """The rule is in what members build: the funder alone pays the fee."""
    if not has_rule:
        rows = commitment._main_rows
        monkeypatch.setattr(
            commitment, "_main_rows", lambda terms, *rest: rows(replace(terms, we_fund=True), *rest)
        )
    tx = our_exit(peer_sends(opened(), fee_rates.MAX_PEER_FEERATE))
    assert (OURS_SATS in [output.sats for output in tx.outputs]) == has_rule
    assert rate_of(tx) < CORE_LIMIT


@pytest.mark.parametrize(
    ("sats", "feerate"), [(SATS, 252), (SATS, 2_000 * SAT_VB + 1), (600_000, 2_000 * SAT_VB)]
)
def test_the_peer_sets_no_rate_outside_the_range_or_beyond_its_balance(sats, feerate):
    assert tag_of(peer_sends, opened(sats), feerate) == Tag.FEE_RANGE


@pytest.mark.parametrize(("sat_vb", "htlcs"), [(92, 30), (495, 1)])
def test_the_cap_leaves_room_for_the_peers_htlcs_and_a_later_rate_replaces_a_higher_one(sat_vb, htlcs):
    world = peer_sends(opened(), (sat_vb + 1) * SAT_VB, htlcs)
    assert tag_of(world.update) == fee_rates.excess(world.channel).tag == Tag.FEE_RANGE
    assert fee_rates.excess(peer_sends(world, sat_vb * SAT_VB).channel) is None
    world.update()
    assert their_fee_sats(world) <= CAP_SATS
    assert queries.spendable_msat(world.channel) == queries.receivable_msat(world.channel) == 0


def test_a_tenth_of_the_channel_is_no_cap_up_to_the_policys_rate():
    world = peer_sends(opened(100_000, push_msat=0), HIGHEST)
    world.update()
    assert their_fee_sats(world) > 10_000


def test_the_highest_rise_leaves_our_reserve_when_the_peer_fills_its_places():
    world = funded(40_000)
    most = fee_rates.most_affordable(world.channel)
    assert most > OPENING and tag_of(world.update, SetFee(most + 1)) == Tag.RESERVE
    assert 40_000 - commitment.funder_pays_sats(most, 30) >= world.channel.terms.theirs.limits.reserve_sats
    assert settle_across_a_rise(world, most) is None


def test_we_set_no_rate_where_the_peer_funds():
    assert tag_of(opened().update, SetFee(HIGHEST)) == Tag.FEE_RANGE
