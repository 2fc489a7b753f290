"""A node whose release knows no change of nodes is named until it is upgraded.

`tests/e2e/test_beside_release_6.py` runs that release itself.
"""

import pytest
from worlds.controlled import shown
from worlds.members import HOUR_MS
from worlds.nodes import started

from cluster.messages.hello import REVISION
from cluster.node import node

RELEASE_6 = (2).to_bytes(32, "big")


@pytest.fixture
def world(monkeypatch):
    """A 2-of-3 whose nodes greet with the revisions in `world.revisions`. node2 starts with that of release 6."""
    world, step = started(), node.Node._step
    world.revisions = {world.key("node2"): RELEASE_6}

    def step_with_revision(self, turn):
        monkeypatch.setattr(node, "REVISION", world.revisions.get(self.members.board.me, REVISION))
        return step(self, turn)

    monkeypatch.setattr(node.Node, "_step", step_with_revision)
    world.settle(6_000)
    return world


def propose_refresh(world):
    world.vote(world.propose_members("node0", world.node_edits("node0", spares=["node2"])), "node1")


def test_it_is_named_if_it_greets_after_the_link_and_no_longer_once_it_is_upgraded(world):
    propose_refresh(world)
    world.stop("node2")
    world.wait(15 * 24 * HOUR_MS)
    assert shown(world).resharings[-1].not_certified == ("node2",)
    world.restart("node2")
    world.settle(6_000)
    assert shown(world).older_nodes == ("node2",)
    assert "the release on node2 knows no change of nodes" in shown(world).resharings[-1].next_steps[0]

    world.revisions.clear()
    world.restart("node2")
    world.settle(12_000)
    assert (shown(world).older_nodes, shown(world).resharings[-1].stage) == ((), "done")


def test_it_is_named_although_it_took_part_in_other_changes_of_members(world):
    world.vote(world.propose_members("node0", world.edits(world.newcomer("desk", "client"))), "node1")
    world.wait(49 * HOUR_MS)
    assert world.epochs() == {2}
    world.propose_members("node2", world.edits(world.newcomer("till", "client")))
    assert shown(world).older_nodes == ()
    propose_refresh(world)
    assert shown(world).older_nodes == ("node2",)
