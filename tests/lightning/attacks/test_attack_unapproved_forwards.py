# tier: quick
"""Use what costs the host nothing to take the only coin from a claim, or to make members disagree about it."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties
from worlds.channel_htlcs import balances_with, htlc, preimage
from worlds.forwards_on_chain import ForwardWatchers

from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from lightning.log.forwarding import DELTA_BLOCKS
from lightning.log.receiving import EXIT_BLOCKS
from lightning.log.state import Forwarding, ForwardStage

EXPIRY = 50
DEADLINE = EXPIRY + DELTA_BLOCKS


@pytest.fixture
def world(tmp_path):
    world = ForwardWatchers(Parties(), tmp_path)
    world.chain.mine(world.chain.pay(world.parties.wallet_script, 500_000))
    world.feerate = 5_000
    return world


def signed_by_two(world):
    """Return the claims with the wallet's coin that members 0 and 1 sign while member 2 is silent."""
    world.lead(60, answers=lambda member, order, reply: None if member == 2 else reply)
    [coin] = world.sight.coins
    return [tx for tx in world.broadcast() if tx.inputs[-1].outpoint == coin.outpoint]


def exits_paid_for(world, *channels):
    world.mine_to(DEADLINE - EXIT_BLOCKS)
    ids = {}
    for channel in channels:
        world.publish(tx := world.parties.commitment(channel, is_ours=True), channel)
        ids[tx.txid()] = channel.id
    return [ids[tx.inputs[0].txid] for tx in signed_by_two(world)]


@pytest.mark.parametrize("side", [0, 1], ids=["outgoing", "incoming"])
@pytest.mark.parametrize("is_split", [False, True], ids=["known to all", "known to one"])
def test_a_forward_without_verdicts_keeps_no_coin_from_an_accepted_htlc(world, side, is_split):
    world.forward([htlc(True, 0, EXPIRY, 200_000)])
    world.change_forwards(stage=ForwardStage.WAITING, htlc_id=None)
    paid = world.open(htlc(False, 5, DEADLINE, 90_000))
    if is_split:
        world.members[1].know(*world.channels, **world.fields | {"forwards": ()})
    assert exits_paid_for(world, world.channels[side], paid) == [paid.id]


def test_a_forward_without_verdicts_does_not_split_the_choice_of_a_timeout(world):
    world.forward([htlc(True, 0, EXPIRY, 90_000)], paying=[htlc(True, 9, EXPIRY + 1, 200_000)])
    [real], [paying] = world.fields["forwards"], world.fields["payments"]
    terms = {"payment_hash": paying.payment.payment_hash, "msat": 200_000_000, "expiry": EXPIRY + 1}
    false = Forwarding(replace(real.forward, **terms))
    world.members[0].know(*world.channels, **world.fields | {"forwards": (real, false)})
    world.close_by(is_ours=True)
    world.mine_to(EXPIRY + 2)
    assert [tx.locktime for tx in signed_by_two(world)] == [EXPIRY]


def test_a_preimage_that_one_member_is_shown_does_not_split_the_order_of_exits(world):
    small = htlc(False, 0, DEADLINE, 30_000)
    decoy = world.open(small, balances=balances_with(small, htlc(False, 1, DEADLINE, 400_000)))
    paid = world.open(htlc(False, 2, DEADLINE, 300_000))
    world.members[0].obey(ShowPreimage(preimage(1)), world.now)
    assert exits_paid_for(world, decoy, paid) == [paid.id]
