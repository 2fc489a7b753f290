"""What a claim or a false chain shows a member neither spoils its claims nor stays in its memory."""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties
from worlds.channel_htlcs import HtlcWatchers, balances_with, htlc, preimage

from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from lightning.sightings import Closing
from lightning.views import Claim, ClaimKind, HtlcClue


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    world = HtlcWatchers(parties, tmp_path)
    world.give(200_000)
    return world


def test_a_false_signature_of_the_peer_in_a_claim_is_not_used(world):
    world.open(htlc(False, 0, 500))
    world.close_by(is_ours=True)
    [honest] = world.report().claims
    forged = replace(honest, htlcs=(replace(honest.htlcs[0], signature=bytes(64)),))
    world.lead(says=lambda member, claims: [forged])
    [tx] = world.broadcast()
    assert tx.inputs[0].witness[0][:64] == honest.htlcs[0].signature


def test_the_htlcs_of_a_false_chain_s_earlier_commitments_are_forgotten(world):
    channel = world.open()
    member, trace = world.members[0], world.sight.traces[channel.id]
    for number in range(5):
        invented = htlc(False, number, 500)
        tx = world.parties.commitment(channel, is_ours=False, number=0, balances=balances_with(invented))
        traces = {channel.id: replace(trace, closing=Closing(world.sight.tip, tx))}
        member.claiming.show(b"liar", replace(world.sight, traces=traces))
        vout = next(n for n, output in enumerate(tx.outputs) if output.sats == 20_000)
        clue = HtlcClue(vout, False, invented.payment_hash, 500, preimage=preimage(number))
        claim = Claim(channel.id, ClaimKind.HTLC_JUSTICE, tx.txid(), 200, vout=vout, htlcs=(clue,))
        assert not isinstance(member.obey(AskClaimNonces(claim, (0, 1)), world.now), Refused)
    assert list(member.claiming._shown[b"liar"]._clues) == [tx.txid()]
    assert not member.claiming.preimages.by_hash()


def test_a_liar_s_view_does_not_keep_the_fee_limit_of_an_honest_one_from_growing(world):
    channel = world.open(htlc(False, 0, 120))
    frozen, before = world.members[2].claiming, world.sight
    world.close_by(is_ours=False)
    frozen.see(before, world.now)
    for source in (b"liar", b"honest"):
        frozen.show(source, world.sight)
    world.lead()
    frozen.show(b"liar", None)
    frozen.show(b"honest", replace(world.sight, tip=world.sight.tip + 1))
    assert max(pricing.steps for pricing in frozen._shown[b"honest"].look().pricings(channel.id)) == 1
