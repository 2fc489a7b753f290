# tier: all
"""A later node never accepts the votes that only a channel wallet still needs, and must not wait for them."""

import pytest
from worlds.channel_keys import make_channel_wallet
from worlds.nodes import OPEN, started

from cluster.admin.members.member_views import members_shown
from cluster.protocol.machine import member_sync
from cluster.protocol.members.exchange import Offer
from cluster.protocol.members.nodes import Exit


@pytest.fixture
def world():
    """Replace two of a channel wallet's three members. It waits for the second change for ever."""
    world = started(people={"ann": ("cfo",)})
    make_channel_wallet(world)
    for old, new, voters in (("node0", "new0", ("node1", "node2")), ("node1", "new1", ("node2", "new0"))):
        world.stop(old)
        edits = world.node_edits(voters[0], world.new_node(new, replaces=old), **{old: Exit.STOLEN})
        world.unfinished = world.change_nodes(edits, OPEN, *voters)
    assert world.unfinished in world.roster_store("node2").open and not world.roster_store("new0").open
    return world


def catches_up(world, node):
    world.restart(node)
    world.settle(15_000)
    return world.node(node).catch_up.may_ripen()


def is_delivered(world, node):
    return members_shown(world.roster_store(node), world.node(node).members.sync).delivered


def test_a_refusal_keeps_only_the_nodes_behind_that_have_its_change_open(world, monkeypatch):
    world.stop("node2")
    world.vote(world.unfinished, "ann", yes=False)
    assert catches_up(world, "new0")
    with monkeypatch.context() as patch:
        patch.setattr(member_sync, "lacking", lambda *_: Offer())
        assert not catches_up(world, "node2")
        assert not is_delivered(world, "node2")
    assert catches_up(world, "node2")


@pytest.mark.parametrize("refuser", ["ann", "node2"], ids=["refusal", "withdrawal"])
def test_it_stays_behind_while_it_lacks_what_stops_an_open_change(world, monkeypatch, refuser):
    proposal_id = world.propose_members("node2", world.edits(removed=["ann"]))
    world.stop("new0")
    world.vote(proposal_id, refuser, yes=False)
    with monkeypatch.context() as patch:
        patch.setattr(member_sync, "lacking", lambda *_: Offer())
        assert not catches_up(world, "new0")
    assert catches_up(world, "new0")


def test_its_owner_learns_whether_a_coordinator_has_the_answer(world):
    proposal_id = world.propose_members("node2", world.edits(removed=["ann"]))
    world.vote(proposal_id, "new0", yes=False)
    assert is_delivered(world, "new0")
    world.stop(world.coordinator_names[0])
    world.vote(proposal_id, "new1", yes=False)
    assert not is_delivered(world, "new1")
