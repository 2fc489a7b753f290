"""Take a forwarded HTLC on chain, or delay its timeout, so that the incoming one fails or expires unclaimed."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties
from worlds.channel_htlcs import ANNEX, balances_with, htlc, preimage
from worlds.forwards_on_chain import ForwardWatchers

from cluster.features.channels.admin.figures import exit_height
from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from cluster.features.channels.signer.chain import outlook
from lightning import claim_fees, htlc_deadlines, htlc_duties
from lightning.bolt3.commitment import is_marked
from lightning.claim_fees import URGENT_BLOCKS
from lightning.duties import FINAL_DEPTH
from lightning.log.forwarding import DELTA_BLOCKS
from lightning.log.receiving import EXIT_BLOCKS
from lightning.log.state import MAX_FORWARDS, ForwardStage, Stage
from lightning.log.steps import Fact, FactKind
from lightning.views import ClaimKind

EXPIRY, COIN_SATS = 50, 500_000
DEADLINE = EXPIRY + DELTA_BLOCKS


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    world = ForwardWatchers(parties, tmp_path)
    world.chain.mine(world.chain.pay(parties.wallet_script, COIN_SATS))
    return world


def claimed_upstream(world, is_ours=False):
    """Mine a commitment of the incoming channel, and count the HTLCs that the members then take."""
    built = world.close_by(is_ours=is_ours, channel=world.upstream)
    spent = {spend.outpoint for tx in world.claim() for spend in tx.inputs}
    return sum((built.tx.txid(), out.vout) in spent for out in built.htlcs)


# Exits.


@pytest.mark.parametrize("stage", ForwardStage)
def test_each_channel_exits_at_the_height_that_the_status_shows(world, stage):
    world.forward([htlc(True, 0, EXPIRY)])
    world.change_forwards(stage=stage)
    is_open, state = stage in (ForwardStage.WAITING, ForwardStage.ADDED), world.members[0].membership.state
    heights = [EXPIRY + 2 if is_open else None, DEADLINE - 48]
    assert [exit_height(state, channel) for channel in world.channels] == heights
    for tip in (EXPIRY + 1, EXPIRY + 2, DEADLINE - 48 - 1, DEADLINE - 48):
        world.mine_to(tip)
        pairs = zip(world.channels, heights, strict=True)
        assert world.overdue() == {channel.id for channel, height in pairs if height and tip >= height}


def test_both_exits_have_the_deadline_even_without_our_htlc_or_the_preimage(world):
    world.forward([htlc(True, 0, EXPIRY)])
    world.set(ours=(replace(world.channel.ours[0], balances=balances_with()),))
    for channel in world.channels:
        world.publish(world.parties.commitment(channel, is_ours=True), channel)
        pricings = world.members[0].claiming.look().pricings(channel.id)
        assert {(it.duty.deadline, it.duty.urgent_sats) for it in pricings} == {(DEADLINE, 20_000)}


# Preimages.


@pytest.mark.parametrize("is_ours", [True, False], ids=["ours upstream", "theirs upstream"])
@pytest.mark.parametrize("way", ["second level", "annex", "removed block"])
def test_a_claim_downstream_claims_both_forwards_of_its_hash_and_no_other(world, way, is_ours):
    world.forward([htlc(True, 0, EXPIRY), htlc(True, 1, EXPIRY, 30_000, of=0), htlc(True, 2, EXPIRY, 40_000)])
    built = world.close_by(is_ours=way == "annex")
    if way == "annex":
        world.mine(world.peer_takes(built, built.htlcs[:1], annex=(ANNEX,)))
    else:
        world.mine(world.peer_second_level(built, built.htlcs[:2], of=0))
    if way == "removed block":
        world.chain.undo(1)
    assert claimed_upstream(world, is_ours) == 2
    assert world.members[0].claiming.preimages_for_log() == (preimage(0),) * 2


def test_ours_is_not_gone_if_the_peer_fails_it_and_takes_it_from_the_revoked_commitment(world):
    world.forward([htlc(True, 0, EXPIRY)])
    old, empty = world.channel, {"balances": balances_with()}
    world.set(ours=(replace(old.ours[0], **empty),), theirs=(replace(old.theirs[0], **empty),))
    assert world.fates() == {0: False}
    revoked = world.close_by(is_ours=False, number=1, balances=old.ours[0].balances)
    world.mine(world.peer_second_level(revoked, revoked.htlcs), empty=6)
    assert (world.fates(), claimed_upstream(world)) == ({}, 1)


def timed_out(world, depth):
    world.forward([htlc(True, 0, EXPIRY)])
    ours = world.close_by(is_ours=True)
    world.mine_to(EXPIRY)
    assert ClaimKind.HTLC_TIMEOUT in world.kinds()
    world.claim()
    world.mine(empty=depth - 1)
    return ours


def test_a_timeout_that_is_replaced_five_blocks_deep_was_never_gone(world):
    ours = timed_out(world, 5)
    assert world.fates() == {}
    world.chain.undo(5)
    world.mine(world.peer_takes(ours, ours.htlcs), empty=5)
    assert (world.fates(), claimed_upstream(world)) == ({0: True}, 1)


def test_if_five_blocks_were_enough_it_would_have_been_gone(world, monkeypatch):
    monkeypatch.setattr(htlc_deadlines, "SETTLED_DEPTH", 5)
    timed_out(world, 5)
    assert world.fates() == {0: False}


def test_ours_is_gone_only_when_the_log_has_the_preimage_that_a_member_knows(world):
    timed_out(world, 6)
    world.members[0].obey(ShowPreimage(preimage(0)), world.now)
    assert (world.fates(0), world.fates(1)) == ({}, {0: False})
    world.change_forwards(preimage=preimage(0))
    assert world.fates(0) == {0: False}


def test_a_view_that_could_miss_a_preimage_does_not_show_ours_gone(world):
    timed_out(world, 6)
    world.chain.checks_witnesses = False
    world.look()
    assert world.fates() == {}


def test_the_incoming_channel_is_not_resolved_while_the_preimage_may_still_come(world):
    world.forward([htlc(True, 0, EXPIRY)])
    assert claimed_upstream(world) == 0
    world.channels[-1] = replace(world.upstream, stage=Stage.CLOSED)
    world.set()
    world.mine(empty=FINAL_DEPTH)
    resolved = Fact(world.upstream.id, FactKind.RESOLVED)
    assert resolved not in dict(world.report().facts)
    world.mine_to(DEADLINE + FINAL_DEPTH + 1)
    assert resolved in dict(world.report().facts)


def test_an_incoming_htlc_that_times_out_is_a_loss_only_with_its_preimage(world):
    world.forward([htlc(True, 0, EXPIRY)])
    ours, member = world.close_by(is_ours=True, channel=world.upstream), world.members[0]
    world.mine_to(DEADLINE)
    world.mine(world.peer_takes(ours, ours.htlcs))
    assert not member.claiming.look().losses(world.upstream.id)
    member.obey(ShowPreimage(preimage(0)), world.now)
    assert list(member.claiming.look().losses(world.upstream.id).values()) == [20_000]


# The only coin.


def next_second_level(world):
    claim = next(claim for claim in world.report().claims if claim.kind.is_second_level)
    return [clue.payment_hash for clue in claim.htlcs]


@pytest.mark.parametrize("is_one_channel", [True, False])
def test_large_forwards_time_out_oldest_first_then_small_ones_by_size_and_then_payments(
    world, is_one_channel
):
    sent = [htlc(True, n, EXPIRY + n, sats) for n, sats in enumerate((3_000, 100_000, 20_000, 200_000))]
    payment = htlc(True, 9, EXPIRY + 1, 300_000)
    world.forward(*([sent] if is_one_channel else zip(sent)), paying=[payment])
    for channel in world.channels[:-1]:
        world.close_by(is_ours=True, channel=channel)
    world.mine_to(EXPIRY + 3)
    for each in (sent[1], sent[3], sent[2], sent[0], payment):
        assert next_second_level(world) == [each.payment_hash]
        world.lead()
        world.mine(*(tx for tx in world.broadcast() if tx.locktime))


def test_small_invoices_in_their_last_blocks_keep_the_coin_only_until_a_forward_is_urgent(world):
    sent, urgent_at = htlc(True, 0, EXPIRY), DEADLINE - URGENT_BLOCKS
    small = htlc(False, 5, urgent_at + 10, 3_000)
    world.forward([sent])
    world.close_by(is_ours=True, channel=world.open(small))
    world.close_by(is_ours=True)
    for tip, first in ((urgent_at - 1, small), (urgent_at, sent)):
        world.mine_to(tip)
        assert next_second_level(world) == [first.payment_hash]


def test_a_forward_past_its_deadline_holds_up_no_larger_payment(world):
    payment = htlc(True, 9, EXPIRY + 1, 300_000)
    world.forward([htlc(True, 0, EXPIRY, 3_000)], paying=[payment])
    world.close_by(is_ours=True)
    world.mine_to(DEADLINE)
    assert next_second_level(world) == [payment.payment_hash]


def late(world, sent, feerate, stride=1):
    """Mine only what pays `feerate`. Return the ids of ours that are unspent when their incoming HTLC must exit."""
    world.forward(*zip(sent))
    exits = [world.parties.commitment(channel, is_ours=True) for channel in world.channels[:-1]]
    world.mine_to(EXPIRY)
    left = {each.expiry: each.id for each in sent}
    while left and world.chain.height < max(left) + DELTA_BLOCKS - EXIT_BLOCKS:
        for channel, tx in zip(world.channels, exits, strict=False):
            if channel.id in world.overdue() and not world.members[0].claiming.has_commitment(channel.id):
                world.publish(tx, channel)
        world.lead(2)
        txs, coins, block = world.broadcast(), {coin.outpoint for coin in world.sight.coins}, []
        assert len(coins) == 1
        for tx in (tx for tx in txs if tx.inputs[-1].outpoint in coins):
            package = [*(it for it in txs if is_marked(it) and it.txid() == tx.inputs[0].txid), tx]
            if sum(1_000 * it.fee_sats() - feerate * it.weight() for it in package) >= 0:
                block = package
        world.mine(*block, empty=0 if block else stride)
        if block and world.chain.height <= block[-1].locktime + DELTA_BLOCKS - EXIT_BLOCKS:
            left.pop(block[-1].locktime, None)
    return set(left.values())


EIGHT = [htlc(True, n, EXPIRY + MAX_FORWARDS - n, 60_000) for n in range(MAX_FORWARDS)]
SMALL_FIRST = [htlc(True, 0, EXPIRY, 3_000), htlc(True, 1, EXPIRY + 1, 400_000)]


def test_one_coin_ends_eight_forwards_in_time_while_miners_ask_ten_times_the_recent_rate(world):
    assert late(world, EIGHT, 2_530) == set()


def test_if_their_fees_grew_as_late_as_others_some_would_be_late(world, monkeypatch):
    monkeypatch.setattr(claim_fees, "DELTA_BLOCKS", URGENT_BLOCKS)
    assert late(world, EIGHT, 2_530)


def test_a_forward_that_cannot_pay_its_fee_delays_no_larger_one(world):
    world.feerate = 5_000
    assert late(world, SMALL_FIRST, 5_000, stride=30) == {0}


def test_if_the_earliest_went_first_the_larger_one_would_be_late_too(world, monkeypatch):
    for module in (outlook, htlc_duties):
        monkeypatch.setattr(module, "forward_rank", lambda duty, tip: duty.forwards and (duty.deadline,))
    world.feerate = 5_000
    assert late(world, SMALL_FIRST, 5_000, stride=30) == {0, 1}
