"""No confirmation outlasts a jump of the clock, by which a machine may have skipped or lost a stop."""

import pytest
from worlds.absences import drop
from worlds.boards import sign
from worlds.stops import DAY_MS, StopWorld

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import StatementKind

STOP = StatementKind.TAG_WITHDRAWAL


class WrongClocks(StopWorld):
    def __init__(self):
        self.ahead_ms = {}
        super().__init__()

    def clock(self, name):
        return Now(self.now.wall_ms + self.ahead_ms.get(name, 0), self.now.monotonic_ms, self.now.asleep_ms)


def test_a_coordinator_that_started_with_a_fast_clock_delivers_the_stops_that_seemed_expired():
    world = WrongClocks()
    world.stop("node0")
    (kept,) = sign(world, "client", STOP)
    world.settle()
    world.ahead_ms["coord"] = 30 * DAY_MS
    world.restart("coord")
    world.restart("node0")
    world.settle(6_000)
    world.ahead_ms.clear()
    assert world.run(lambda: not world.is_behind("node0"), ms=40_000)
    assert world.node("node0").board.get(kept.id)


def test_a_client_whose_clock_was_fast_delivers_the_stop_that_seemed_expired():
    world = WrongClocks()
    world.drop_board("client", "coord")
    (kept,) = sign(world, "client", STOP)
    world.ahead_ms["client"] = 30 * DAY_MS
    world.settle(12_000)
    world.ahead_ms.clear()
    drop(world)
    assert world.run(lambda: world.coordinator.board.get(kept.id), ms=70_000)


@pytest.mark.parametrize("has_paused", [False, True])
def test_a_node_whose_memory_is_rolled_back_gets_again_what_it_had_confirmed(has_paused):
    world = WrongClocks()
    node = world.node("node0")
    generation = node.board_sync._generation
    if has_paused:  # as when the snapshot is taken
        world.ahead_ms["node0"] = 20_000
    (kept,) = sign(world, "client", STOP)
    world.settle(6_000)
    node.board._remove(node.board.get(kept.id))
    node.board_sync._generation = generation
    world.ahead_ms["node0"] = 40_000
    assert world.run(lambda: node.board.get(kept.id), ms=6_000)
