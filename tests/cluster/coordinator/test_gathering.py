"""A coordinator that starts or wakes lets nodes catch up only once its members have delivered their stops."""

import pytest
from worlds.absences import drop
from worlds.stops import DAY_MS, StopWorld

from cluster.coordinator.gathering import DELIVERY_MS, GATHER_MS
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Freeze


def restart(world, *names):
    for name in ("coord", *names):
        world.restart(name)


def catches_up(world, ms):
    return world.run(lambda: not world.is_behind("node0"), ms=ms)


def test_with_every_node_connected_it_does_not_wait():
    world = StopWorld()
    restart(world, *world.node_names)
    view = world.pay()
    assert world.run(lambda: view.final is not None, ms=500)


def test_a_node_that_is_off_has_the_time_to_connect():
    world = StopWorld()
    world.stop("node2")
    restart(world, "node0")
    assert not catches_up(world, GATHER_MS - 1_000)
    assert catches_up(world, 7_000)


def test_a_restored_coordinator_first_fetches_a_stop_from_a_slow_node():
    world = StopWorld()
    for name in ("node0", "node1"):
        world.stop(name)
    copied = len(world.seats["coord"].disk)
    stop = world.spread_stop()
    world.settle()
    world.stop("client")
    del world.seats["coord"].disk[copied:]
    world.drop_board("node2", "coord")
    restart(world, "node0", "node1")
    assert not catches_up(world, GATHER_MS + 5_000)
    drop(world)
    assert catches_up(world, DELIVERY_MS)
    assert world.node("node0").board.get(stop)


def test_it_first_fetches_a_running_freeze():
    world = StopWorld()
    world.stop("node0")
    world.answer("node2", Freeze(NO_WALLET, DAY_MS))
    world.settle()
    drop(world, lambda sent: sent.kind is Kind.FREEZE)  # only the nodes' lists have it now
    restart(world, "node0")
    assert catches_up(world, 1_000)
    assert world.node("node0").judge.frozen(world.wallet.wallet_id)


@pytest.mark.parametrize("event", ["start", "sleep"])
def test_a_member_that_never_delivers_holds_nodes_and_orders_back_for_a_limited_time(event):
    world = StopWorld()
    world.drop_board("node2", "coord")
    if event == "start":
        restart(world, "node0")
    else:
        world.now = Now(world.now.wall_ms + 20_000, world.now.monotonic_ms, world.now.asleep_ms + 20_000)
    view = world.pay()
    assert not world.run(world.signers, ms=DELIVERY_MS - 5_000)
    assert world.is_behind("node0")
    assert world.run(lambda: view.final is not None, ms=12_000)


def test_an_air_gapped_signer_is_not_waited_for():
    world = StopWorld()
    world.stop("node2")
    restart(world, "node0")
    world.coordinator.air_gapped.add(world.key("node2"))
    assert catches_up(world, 1_000)
