# tier: ci
"""An anchor child or a second level that Bitcoin nodes refuse is rebuilt from other coins."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties, Watcher
from worlds.channel_htlcs import HtlcWatchers, htlc

from chain.source import NoEvidence, NotTaken
from cluster.features.channels.process.watch import _broadcast
from lightning.bolt3.tx import Tx
from lightning.claims import DUST_SATS


class Exit(HtlcWatchers):
    """Members whose backend raises `fault` for whatever spends a coin in `conflicting`."""

    conflicting, fault = frozenset(), NotTaken

    def sender(self, *, is_urgent):
        return self

    def offer(self, raw):
        if any(spend.outpoint in self.conflicting for spend in Tx.parse(raw).inputs):
            raise self.fault("it conflicts with the mempool")

    def blocks_pass(self, count):
        for _ in range(count):
            self.mine(empty=1)
            self.lead()
            followed = SimpleNamespace(scan=self.scan, offers={}, refused=self.refused)
            _broadcast(self, self.chain.follow(), followed, self.members[0].claiming.chain_work())

    def reach_the_limit(self):
        self.lead(1, says=lambda _, claims: [replace(it, fee_sats=2 * it.fee_sats - 2) for it in claims])
        self.blocks_pass(4)
        assert self.report().claims == ()

    def reserve(self, coin):
        for member in self.members:
            member.reserved.add(coin)

    def broadcast(self, member=0):
        """Return only the claims with wallet coins."""
        return [tx for tx in super().broadcast(member) if len(tx.inputs) > 1]

    def coin(self, member=0):
        return self.broadcast(member)[-1].inputs[-1].outpoint

    def fee_sats(self):
        return self.broadcast()[-1].fee_sats()


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture(params=["anchor", "success", "timeout"])
def world(request, parties, tmp_path):
    world = Exit(parties, tmp_path)
    world.feerate = 2_500
    if request.param == "anchor":
        world.publish(parties.commitment(world.open(), is_ours=True))
    else:
        world.open(htlc(False, 0, 1_000) if request.param == "success" else htlc(True, 0, 5))
        world.close_by(is_ours=True)
    return world


def test_a_claim_at_its_limit_leaves_the_coin_of_a_signed_spend_for_good(world):
    world.reserve(*world.give(50_000))
    world.reach_the_limit()
    old, warnings = world.broadcast()[-1], world.report().warnings
    world.feerate = 2_000
    [fresh] = world.give(60_000)
    world.lead()
    assert (world.coin(), len(warnings), world.report().warnings) == (fresh, 1, ())
    assert world.fee_sats() < old.fee_sats()
    world.publish(old)  # as a fellow of an earlier release does
    assert [world.coin(member) for member in range(3)] == [fresh] * 3
    member = world.members[0]
    world.members[0] = Watcher(world.parties, 0, filter(member.claiming.needs, member.records))
    world.set()
    assert world.coin() == fresh


def test_a_spend_that_is_signed_later_moves_the_claim_at_once(world):
    first, second = world.give(50_000, 60_000)
    world.lead()
    world.reserve(first)
    world.lead()
    assert world.coin() == second


@pytest.mark.parametrize("fault", [NotTaken, NoEvidence])
def test_a_claim_at_its_limit_tries_coins_until_the_backend_takes_it(world, fault):
    world.conflicting, world.fault = set(world.give(50_000)), fault
    world.reach_the_limit()
    limit_sats, (bad, good, _) = world.fee_sats(), world.give(60_000, 70_000, 80_000)
    world.conflicting.add(bad)
    world.blocks_pass(6)
    assert world.coin() == good and world.fee_sats() < 1.05 * limit_sats


def test_a_coin_that_was_refused_by_mistake_is_tried_again(world):
    _, good, _ = world.conflicting = world.give(50_000, 60_000, 70_000)
    world.blocks_pass(5)
    world.conflicting.remove(good)
    world.blocks_pass(6)
    assert world.coin() == good


def test_a_coin_that_can_pay_only_the_first_bid_replaces_a_refused_one(world):
    world.conflicting = world.give(50_000)
    bid_sats = world.report().claims[0].fee_sats
    world.reach_the_limit()
    [small] = world.give(bid_sats + DUST_SATS)
    world.lead()
    assert (world.coin(), world.fee_sats()) == (small, bid_sats)


def test_a_leader_cannot_put_a_cheap_version_in_place_of_a_refused_one(world):
    world.conflicting = [first] = world.give(50_000)
    world.reach_the_limit()
    world.give(60_000)
    world.lead(says=lambda _, claims: [replace(it, fee_sats=400) for it in claims])
    assert world.coin() == first


def near_its_deadline(parties, folder):
    world = Exit(parties, folder)
    world.feerate = 2_500
    world.open(htlc(False, 0, 60, sats=80_000))
    world.close_by(is_ours=True)
    return world


def test_small_coins_do_not_keep_a_claim_at_its_first_bid(parties, tmp_path):
    world, fees = near_its_deadline(parties, tmp_path), []
    large = world.give(90_000)
    bid_sats = world.report().claims[0].fee_sats
    world.blocks_pass(6)
    reached_sats = world.fee_sats()
    world.conflicting = [*large, *world.give(*[bid_sats * 3 // 4] * 24)]  # as if a rival paid more
    for _ in range(7):
        world.blocks_pass(1)
        fees.append(world.fee_sats())
    assert max(fees[-2:]) > reached_sats


def test_small_coins_delay_the_fee_of_a_claim_by_two_blocks_at_most(parties, tmp_path):
    def highest_fee_sats(small_coins, blocks):
        (folder := tmp_path / str(small_coins)).mkdir()
        world, fees = near_its_deadline(parties, folder), []
        large = world.give(90_000)
        bid_sats = world.report().claims[0].fee_sats
        world.conflicting = [*large, *world.give(*[bid_sats * 3 // 4] * small_coins)]
        for _ in range(blocks):
            world.blocks_pass(1)
            fees.append(world.fee_sats())
        return max(fees)

    assert highest_fee_sats(60, blocks=13) >= highest_fee_sats(0, blocks=11)


def test_the_limit_of_a_signer_without_a_backend_grows_though_it_doubts_the_coin(parties, tmp_path):
    world = near_its_deadline(parties, tmp_path)
    first, _ = world.give(90_000, 100_000)
    bid_sats = world.report().claims[0].fee_sats
    for member in world.members[1:]:
        member.reserved.add(first)  # it cannot see that the spend has lost
        member.claiming.see(None, world.now)
        member.claiming.see = lambda sight, now, it=member.claiming: it.show(b"fellow", sight)
    world.blocks_pass(9)
    assert world.fee_sats() > 4 * bid_sats
