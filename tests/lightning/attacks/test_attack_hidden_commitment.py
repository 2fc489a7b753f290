# tier: quick
"""Publish a commitment of ours that fewer than t honest members know, so that they cannot sweep it.

The host shows an entry with its `take` to one honest member, whose opening and a hostile member's complete it. Then it
has a rival entry certified, so that the other members can never be shown the first one.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import _OUR_SEED, NUMBER, OUR_DELAY, Parties, Watchers, point_of

from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from lightning.claims import ClaimTag
from lightning.log.state import Stage
from lightning.terms import Balances
from lightning.views import Ending

ALL_OURS = Balances(1_000_000_000, 0, 253)


def publish_hidden(world, number):
    """Mine our commitment `number`, which only member 0 knows, and wait until it can be swept."""
    channel = world.fund(balances=ALL_OURS)
    hidden = replace(channel.ours[0], number=number, secret_lock=point_of(_OUR_SEED, number) + bytes(96))
    world.members[0].know(replace(channel, ours=(*channel.ours, hidden)))
    world.mine(world.parties.commitment(channel, is_ours=True, number=number), empty=OUR_DELAY)


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return Watchers(parties, tmp_path)


def test_one_member_that_knows_the_commitment_gets_it_swept(world):
    publish_hidden(world, NUMBER + 1)
    world.lead(answers=lambda member, order, reply: None if member == 2 else reply)
    [sweep] = world.broadcast()
    assert [output.script for output in sweep.outputs] == [world.parties.wallet_script]
    assert world.broadcast(1) == [sweep]
    assert world.report(1).views[0].ending is Ending.OURS


def test_a_point_that_does_not_fit_the_mined_commitment_changes_nothing(world):
    publish_hidden(world, NUMBER + 1)
    (claim,) = world.report().claims
    wrong = AskClaimNonces(replace(claim, point=point_of(_OUR_SEED, 0)), (0, 1))
    assert world.members[1].obey(wrong, world.now).tag == ClaimTag.DUTY
    assert world.members[1].obey(AskClaimNonces(claim, (0, 1)), world.now).nonces
    world.members[1].obey(wrong, world.now)
    assert world.report(1).claims == (claim,)


def test_it_is_not_resolved_as_a_revoked_commitment_of_the_peer_with_that_number(world):
    publish_hidden(world, NUMBER - 1)
    world.set(stage=Stage.CLOSED)
    world.mine(empty=100)
    assert world.facts(1) == []
