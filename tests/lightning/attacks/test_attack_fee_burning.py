# tier: quick
"""Attack 25: make the members burn money on fees, by withholding a claim's signature or by misusing a fee coin.

The test leads the claims, and a miner that shares the fee is on its side. `test_attack_exit_coins.py` has the rest.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import THEIR_DELAY, Parties, Watchers
from worlds.removed_rules import remove_rule

from cluster.features.channels.protocol.members.orders import Publish
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, Nonces
from lightning.claim_fees import URGENT_BLOCKS, Pricing
from lightning.claims import ClaimTag
from lightning.views import ClaimKind

COIN_SATS = 50_000_000


@pytest.fixture(scope="module")
def parties():
    return Parties(3, 4)


@pytest.fixture
def world(parties, tmp_path):
    world = Watchers(parties, tmp_path)
    world.feerate = 2_500
    return world


def claim_of(world, kind):
    return next(claim for claim in world.report().claims if claim.kind is kind)


def is_signed(world, claim, **changes):
    reply = world.members[0].obey(AskClaimNonces(replace(claim, **changes), (0, 1, 2)), world.now)
    return isinstance(reply, Nonces)


def highest_fee_sats(world, claim):
    """Return the highest fee that an honest member would sign now."""
    low, high = claim.fee_sats, COIN_SATS
    while low < high:
        middle = (low + high + 1) // 2
        low, high = (middle, high) if is_signed(world, claim, fee_sats=middle) else (low, middle - 1)
    return low


def withhold_justice(world):
    """Get justice signed, keep it from the members until the deadline is near, and return by what the limit grew."""
    world.mine(world.parties.commitment(world.fund(), is_ours=False, number=0))
    claim, kept = claim_of(world, ClaimKind.JUSTICE), []
    before_sats = highest_fee_sats(world, claim)
    for member in world.members:
        member.claiming.publish = lambda order, turn: kept.append(order) or Nonces((bytes(66),))
    world.lead(1)
    assert kept and all(isinstance(order, Publish) for order in kept) and world.broadcast() == []
    world.mine(empty=THEIR_DELAY - 10)
    return highest_fee_sats(world, claim) / before_sats


def test_blocks_that_pass_while_a_signature_is_withheld_do_not_raise_the_limit(world):
    assert withhold_justice(world) == 1


def test_if_every_block_near_the_deadline_counted_the_leader_could_burn_half(world, monkeypatch):
    original = Pricing.__init__

    def by_time_alone(self, duty, sight, *more):
        original(self, duty, sight, *more)
        self.steps = min(max(sight.tip - (duty.deadline - URGENT_BLOCKS), 0), 64) if duty.deadline else 0

    monkeypatch.setattr(Pricing, "__init__", by_time_alone)
    assert withhold_justice(world) > 50


def exit_with_a_large_coin(world):
    world.give(COIN_SATS)
    channel = world.fund()
    commitment = world.parties.commitment(channel, is_ours=True)
    world.publish(commitment)
    return commitment, claim_of(world, ClaimKind.ANCHOR)


def test_replacing_an_anchor_child_at_every_block_burns_no_more_than_its_first_limit(world):
    _, claim = exit_with_a_large_coin(world)
    limit_sats = highest_fee_sats(world, claim)
    assert limit_sats < 3 * claim.fee_sats
    for _ in range(12):
        greedy = replace(claim, fee_sats=highest_fee_sats(world, claim))
        world.lead(1, says=lambda member, claims, greedy=greedy: (greedy,))
        world.mine(empty=1)
    [_, child] = world.broadcast()
    assert [output.sats for output in child.outputs] == [COIN_SATS + 330 - limit_sats]


def test_without_the_limit_an_anchor_child_burns_the_coin(world, monkeypatch):
    _, claim = exit_with_a_large_coin(world)
    assert not is_signed(world, claim, fee_sats=COIN_SATS // 2)
    remove_rule(monkeypatch, ClaimTag.FEE_RANGE)
    assert is_signed(world, claim, fee_sats=COIN_SATS // 2)


def test_no_coin_pays_for_a_commitment_that_is_already_mined(world):
    commitment, claim = exit_with_a_large_coin(world)
    assert is_signed(world, claim)
    world.mine(commitment)
    assert not is_signed(world, claim)
