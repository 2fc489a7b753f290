"""Publish a revoked commitment and batch its second level, while the evil members are silent."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import SATS, THEIR_DELAY, Blocks, Parties
from worlds.channel_htlcs import HtlcWatchers, htlc

from assent.demo.regtest import RegtestChain
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from cluster.features.channels.signer.chain.claim_view import ClaimView
from lightning import sightings
from lightning.claims import ClaimTag
from lightning.log.state import Stage
from lightning.log.steps import FactKind
from lightning.views import ClaimKind

HTLCS = htlc(True, 0, 900), htlc(True, 1, 901, 30_000), htlc(False, 0, 5), htlc(False, 1, 5, of=0)


@pytest.fixture(scope="module")
def parties():
    return Parties(3, 4)


@pytest.fixture
def world(parties, tmp_path):
    return HtlcWatchers(parties, tmp_path)


SILENT = {
    "says": lambda member, claims: () if member == 3 else claims,
    "answers": lambda member, order, reply: None if member == 3 else reply,
    "seconds": 20,
}


def test_all_is_taken_although_only_one_honest_member_has_the_old_htlcs(parties, tmp_path):
    with RegtestChain(tmp_path / "kernel") as kernel:
        world = HtlcWatchers(parties, tmp_path, Blocks(kernel))
        revoked = world.revoke(*HTLCS, asleep=(1, 2))
        assert (world.kinds(0).count(ClaimKind.HTLC_JUSTICE), len(world.kinds(1))) == (4, 2)
        world.lead(**SILENT)
        assert len(world.broadcast(1)) == 6
        # The peer wins the race for two outputs, in one transaction with a coin of its own in front.
        world.mine(world.peer_second_level(revoked, [out for out in revoked.htlcs if out.htlc.is_ours]))
        assert world.kinds(1).count(ClaimKind.SECOND_JUSTICE) == 2
        txs = world.claim(1, **SILENT)
    assert len(txs) == 6
    assert world.returned_sats() == SATS - 418 - 660 - sum(tx.fee_sats() for tx in txs)


@pytest.mark.parametrize(("reads_clues", "count"), [(True, 3), (False, 2)])
def test_if_signers_read_no_clues_an_htlc_that_one_member_knows_would_stay(
    world, monkeypatch, reads_clues, count
):
    if not reads_clues:
        monkeypatch.setattr(ClaimView, "_learn_htlcs", lambda *_: None)
    world.revoke(*HTLCS[:1], asleep=(1, 2))
    assert len(world.claim(**SILENT)) == count


@pytest.mark.parametrize(("reads_batches", "count"), [(True, 2), (False, 0)])
def test_if_a_second_level_had_to_be_output_0_the_peer_would_keep_a_batch(
    world, monkeypatch, reads_batches, count
):
    def first_output_only(trace, height, mined, advance=sightings.advance):
        return advance(trace, height, replace(mined, outputs=mined.outputs[:1]))

    revoked = world.revoke(*HTLCS)
    if not reads_batches:
        monkeypatch.setattr("cluster.features.channels.signer.chain.mined.advance", first_output_only)
    world.mine(world.peer_second_level(revoked, [out for out in revoked.htlcs if out.htlc.is_ours]))
    assert world.kinds().count(ClaimKind.SECOND_JUSTICE) == count


def test_the_second_level_is_taken_without_any_record_and_its_fee_rises_in_time(world):
    world.feerate = 1_000
    revoked = world.revoke(*HTLCS, asleep=range(4))
    world.claim(seconds=1)
    world.mine(world.peer_second_level(revoked, [out for out in revoked.htlcs if out.htlc.expiry == 900]))
    world.mine(empty=THEIR_DELAY - 100)
    fees = []
    for _ in range(5):
        world.lead()
        fees += [tx.fee_sats() for tx in world.broadcast()]
        world.mine(empty=1)
    assert fees[-1] > 2.4 * fees[0]


def test_a_member_without_the_record_neither_believes_a_wrong_clue_nor_forgets_the_channel(world):
    world.revoke(*HTLCS[:1], asleep=(1,))
    world.set(stage=Stage.CLOSED)
    world.claim(seconds=1, says=lambda member, claims: [each for each in claims if not each.htlcs])
    world.mine(empty=100)
    [claim] = world.report().claims
    wrong = replace(claim, htlcs=(replace(claim.htlcs[0], expiry=1),))
    assert world.members[1].obey(AskClaimNonces(wrong, (0, 1, 2)), world.now).tag == ClaimTag.DUTY
    assert world.facts(1) == []
    world.claim(seconds=1)
    world.mine(empty=99)
    assert world.facts(1) == [FactKind.RESOLVED]
