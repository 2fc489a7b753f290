"""A lost message does not count as read, and no confirmation outlasts a restart."""

import pytest
from worlds.absences import drop
from worlds.boards import holders, sign
from worlds.members import MemberWorld
from worlds.wire import honest

from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import Kind

STOP = StatementKind.REVOCATION
EVERYBODY = {"node0", "node1", "node2", "coord", "client"}


@pytest.fixture
def world():
    world = MemberWorld("", 2, 3)
    world.settle(6_000)
    return world


@pytest.mark.parametrize("count", [1, 600])
@pytest.mark.parametrize("lost", range(4))
def test_a_stop_is_sent_until_it_is_confirmed(world, count, lost):
    seen = []

    def is_lost(envelope):
        if envelope.kind is not Kind.BOARD or "node1" not in (envelope.sender, envelope.addressee):
            return False
        seen.append(envelope)
        return len(seen) == lost + 1

    drop(world, is_lost)
    stops = sign(world, "client", STOP, count)
    world.settle(12_000)
    assert all(holders(world, kept) == EVERYBODY for kept in stops)
    assert all(len(world.client.board.receipts(kept.id)) == 3 for kept in stops)


def test_a_node_lacks_a_stop_for_as_long_as_the_messages_are_lost(world):
    drop(world, lambda envelope: envelope.kind is Kind.BOARD and envelope.addressee == "node1")
    (kept,) = sign(world, "client", STOP)
    world.settle(60_000)
    assert world.coordinator.board_sync.lacks_stops(world.key("node1"))
    assert world.key("node1") not in world.client.board.receipts(kept.id)
    world.hook = honest
    world.settle(10_000)
    assert not world.coordinator.board_sync.lacks_stops(world.key("node1"))


@pytest.mark.parametrize("restored", sorted(EVERYBODY))
def test_a_restored_machine_gets_again_what_it_had_confirmed(world, restored):
    copied = len(world.seats[restored].disk)
    (kept,) = sign(world, "client", STOP)
    world.settle()
    del world.seats[restored].disk[copied:]
    world.restart(restored)
    world.settle(6_000)
    assert holders(world, kept) == EVERYBODY


def test_a_device_repeats_a_stop_to_a_coordinator_that_was_restored_before_any_node_had_it(world):
    for name in world.node_names:
        world.stop(name)
    copied = len(world.seats["coord"].disk)
    (kept,) = sign(world, "client", STOP)
    world.settle(30_000)
    del world.seats["coord"].disk[copied:]
    world.restart("coord")
    world.settle(70_000)
    assert "coord" in holders(world, kept)


def test_a_statement_that_was_dropped_as_a_strangers_comes_again_after_the_roster_has_changed(world):
    (kept,) = sign(world, "client", STOP)
    world.settle()
    board = world.client.board
    board._remove(board.get(kept.id))
    world.client.board_sync.renew()
    world.settle(6_000)
    assert "client" in holders(world, kept)
