"""Neither a spare that is off nor a coordinator that does not answer blocks a rescue."""

import pytest
from worlds.absences import never_confirm
from worlds.changing import HEAD
from worlds.spends import sweep
from worlds.stops import StopWorld
from worlds.suppliers import ACME

from cluster.signer.node.owner_commands import Answer
from taproot import Network, address_to_script

POLICY = HEAD + f"rescue: {{to: {ACME}, fee: 5_000sat, then: {{ask: owner}}}}\n"


def is_rescued(world, ms):
    view = world.request(
        world.wallet, sweep(world.wallet, address_to_script(ACME, Network.REGTEST)), "rescue"
    )
    running = [name for name in world.node_names if world.seats[name].machine]
    request_id = view.subject.request_id
    assert world.run(
        lambda: all(request_id in world.node(name).signing.tickets.whole for name in running), ms=ms
    )
    for name in running:
        world.answer(name, Answer(request_id, True))
    return world.run(lambda: view.final is not None, ms=ms)


def test_a_coordinator_that_has_just_started_does_not_wait_for_the_spare():
    world = StopWorld(POLICY)
    world.stop("node2")
    for name in ("coord", "node0", "node1"):
        world.restart(name)
    assert is_rescued(world, 3_000)
    assert world.is_behind("node0")


@pytest.mark.parametrize("fault", ["off", "never confirms"])
def test_a_silent_coordinator_is_not_waited_for(fault):
    world = StopWorld(POLICY, coordinators=("coord", "second"))
    if fault == "off":
        world.stop("second")
    else:
        never_confirm(world)
    for name in world.node_names:
        world.restart(name)
    assert is_rescued(world, 3_000)
    assert all(map(world.is_behind, world.node_names))


def test_a_stop_that_no_node_has_confirmed_does_not_hold_its_order_back():
    world = StopWorld(POLICY)
    world.drop_board("coord", *world.node_names)
    world.spread_stop()
    assert is_rescued(world, 500)
