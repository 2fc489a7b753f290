"""A node that lost records does not sign for a removed client, although its coordinator hides the link."""

import pytest
from worlds.members import MemberWorld
from worlds.policed import FRIENDS

from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import NothingToAnswer, QuarantineEnded

KEPT_BY_A_BACKUP = {"wallet", "copy-confirmed", "wallet-complete"}


@pytest.fixture
def world():
    """Return a cluster that has added a client and removed the first, and from now on hides that from node0."""
    world = MemberWorld(FRIENDS)
    world.wallet = world.make_wallet()
    world.settle()
    world.old_disk = list(world.seats["node0"].disk)
    edits = world.edits(world.newcomer("dora", "client"), removed=["client"])
    world.vote(world.propose_members("node1", edits), "node2")
    world.settle(6_000)
    assert world.epochs() == {2}
    world.vouched = False
    world.hook = lambda envelope: [] if envelope.kind is Kind.MEMBERS else [envelope]
    return world


def start_from(world, disk):
    world.stop("node0")
    world.seats["node0"].disk = disk
    world.restart("node0")
    world.settle(16_000)
    assert world.epochs("node0") == {1}


def recover(world):
    kept = [record for record in world.old_disk if record.kind in KEPT_BY_A_BACKUP]
    start_from(world, [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])


def is_held(world):
    return world.node("node0").heads.held(world.wallet.wallet_id) is not None


def test_a_recovered_node_waits_for_the_epoch_that_a_peer_reports(world):
    world.stop("node2")
    recover(world)
    assert is_held(world)
    assert any("reported by node1" in notice.text for notice in world.seats["node0"].told)
    world.carry("node1", "node0")
    world.settle(16_000)
    assert not is_held(world)
    assert world.node("node0").roster.standing(world.key("client")).is_gone


def test_a_quarantine_ends_only_once_the_node_has_caught_up(world):
    start_from(world, list(world.old_disk))
    assert world.node("node0").heads.quarantine is not None
    with pytest.raises(NothingToAnswer, match="member import"):
        world.answer("node0", QuarantineEnded())
    world.hook = lambda envelope: [envelope]
    world.settle(12_000)
    world.answer("node0", QuarantineEnded())
    assert (world.epochs("node0"), is_held(world)) == ({2}, False)


def test_suspending_the_reporting_peers_ends_the_wait(world):
    recover(world)
    world.suspend("node1", "node0")
    world.settle()
    assert is_held(world)
    world.suspend("node2", "node0")
    world.settle()
    assert not is_held(world)
