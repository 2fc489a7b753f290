# tier: quick
"""The peer names our delayed key for one point as its payment key, so that its anchor looks like ours.

It knows our base points and our first point before it chooses. The host or the search after a total loss then shows
that point for a later commitment, which the members do not know.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_chain import NUMBER, OUR_DELAY, SATS, Parties, Watchers, point_of

from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from lightning import keys
from lightning.bolt3 import commitment
from lightning.duties import FINAL_DEPTH, is_our_point
from lightning.log.state import Stage
from lightning.terms import Balances, Htlc
from lightning.views import Claim, ClaimKind

FIRST, MINED = point_of(b"o" * 32, 0), point_of(b"o" * 32, NUMBER)


class Imitating(Parties):
    def terms(self, txid=b"f" * 32, index=0, we_fund=True):
        terms = super().terms(txid, index, we_fund)
        delayed = keys.state_path(self.group, keys.Role.DELAYED, index, FIRST).point(self.group)
        theirs = replace(terms.theirs.keys, payment=delayed.to_bytes())
        return replace(terms, theirs=replace(terms.theirs, keys=theirs))


@pytest.fixture
def world(tmp_path):
    """Return members that have lost the commitment of ours that is mined."""
    world = Watchers(Imitating(), tmp_path)
    tx = world.parties.commitment(world.fund(), is_ours=True)
    world.set(ours=(), stage=Stage.CLOSED)
    world.mine(tx)
    return world


def show(world, point):
    claim = Claim(world.channel.id, ClaimKind.DELAYED, world.report().views[0].closing_txid, 0, point=point)
    for member in world.members:
        member.obey(AskClaimNonces(claim, (0, 1)), world.now)


def test_the_peers_anchor_neither_ends_the_search_nor_resolves_the_channel(world):
    world.members[0].continuity.is_lost = True
    show(world, FIRST)
    world.mine(empty=FINAL_DEPTH)
    assert world.report().views[0].is_unplaced
    assert world.facts(1) == []


def test_the_peers_anchor_does_not_displace_the_real_point(world):
    show(world, MINED)
    show(world, FIRST)
    world.mine(empty=OUR_DELAY)
    assert [(claim.kind, claim.point) for claim in world.report().claims] == [(ClaimKind.DELAYED, MINED)]


@pytest.mark.parametrize("point", [FIRST, MINED], ids=["imitated", "later"])
def test_without_a_delayed_output_only_our_own_anchor_proves_a_point(point):
    terms, htlc = Imitating().terms(we_fund=False), Htlc(False, 0, 5_000_000, b"h" * 32, 500, bytes(32))
    balances = Balances(0, 1_000 * SATS - htlc.msat, 253, (htlc,))
    tx = commitment.build(terms, balances, NUMBER, point, is_ours=True).tx
    assert [each for each in (FIRST, MINED) if is_our_point(terms, tx, each)] == [point]
