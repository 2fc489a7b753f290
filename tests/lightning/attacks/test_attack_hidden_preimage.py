# tier: quick
"""Claim two HTLCs of one hash on chain in one transaction, with an annex, or past a backend that strips witnesses."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties
from worlds.channel_htlcs import ANNEX, HtlcWatchers, htlc, preimage

from lightning import sightings
from lightning.bolt3.tx import Output
from lightning.htlc_duties import HtlcOutputs
from lightning.views import ClaimKind

FAR = 1_000


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    world = HtlcWatchers(parties, tmp_path)
    world.chain.has_witnesses = True
    return world


def found(world):
    return set(world.members[0].claiming.preimages_for_log())


def take_both(world, annex):
    """Let the peer take two HTLCs in a block that is then replaced. Return how many HTLCs we claim with that."""
    world.open(htlc(True, 0, FAR), htlc(True, 1, FAR))
    other = world.open(htlc(False, 5, FAR, of=1), htlc(False, 6, FAR, of=1), known=False)
    ours = world.close_by(is_ours=True)
    world.close_by(is_ours=False, channel=other)
    assert ClaimKind.REMOTE_SUCCESS not in world.kinds()
    world.mine(world.peer_takes(ours, ours.htlcs, annex=annex))
    world.chain.undo(1)
    world.mine(empty=2)
    return world.kinds().count(ClaimKind.REMOTE_SUCCESS)


@pytest.mark.parametrize("annex", [(), (ANNEX,)], ids=["plain", "annex"])
def test_each_preimage_in_one_transaction_is_stored_and_claims_our_htlcs_in_another_channel(world, annex):
    assert (take_both(world, annex), found(world)) == (2, {preimage(0), preimage(1)})


@pytest.mark.parametrize(("annex", "count"), [((), 2), ((ANNEX,), 0)], ids=["plain", "annex"])
def test_if_a_preimage_had_a_fixed_place_an_annex_would_hide_it(world, monkeypatch, annex, count):
    monkeypatch.setattr(sightings, "_possible_preimages", lambda mined, i: tuple(mined.witnesses[i][-3:-2]))
    assert take_both(world, annex) == count


def test_if_only_the_first_input_were_read_one_preimage_would_be_missed(world, monkeypatch):
    read = sightings._possible_preimages
    monkeypatch.setattr(sightings, "_possible_preimages", lambda mined, _: read(mined, 0))
    take_both(world, ())
    assert len(found(world)) == 1


def test_two_parts_of_one_hash_in_one_second_level_both_count_as_claimed(world):
    world.open(htlc(True, 0, FAR), htlc(True, 1, FAR, of=0))
    theirs = world.close_by(is_ours=False)
    world.mine(world.peer_second_level(theirs, theirs.htlcs, of=0), empty=5)
    assert (world.fates(), found(world)) == ({0: True, 1: True}, {preimage(0)})


def test_of_two_equal_parts_neither_is_gone_if_the_peer_took_one(world):
    world.open(htlc(True, 0, 5), htlc(True, 1, 5, of=0))
    theirs = world.close_by(is_ours=False)
    world.mine(world.peer_second_level(theirs, theirs.htlcs[:1], of=0))
    assert len(world.claim()) == 2
    world.mine(empty=5)
    assert world.fates() == {}


def claim_with_bait(world, is_ours):
    world.chain.has_witnesses = False
    world.open(htlc(True, 0, 5))
    built = world.close_by(is_ours=is_ours)
    tx = world.peer_takes(built, built.htlcs) if is_ours else world.peer_second_level(built, built.htlcs)
    bait = Output(330, world.parties.wallet_script), Output(330, built.trees.second_level.script)
    world.mine(replace(tx, outputs=(*tx.outputs, *bait)), empty=5)
    return world.fates()


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_claim_without_its_witness_that_also_pays_our_wallet_is_no_timeout(world, is_ours):
    assert (claim_with_bait(world, is_ours), found(world)) == ({0: True}, set())


def test_if_a_spend_that_pays_the_wallet_were_ours_a_paid_htlc_would_be_gone(world, monkeypatch):
    monkeypatch.setattr(HtlcOutputs, "is_taken_by_us", lambda self, n: self.trace.taker(n).returned_sats > 0)
    assert claim_with_bait(world, is_ours=False) == {0: False}
