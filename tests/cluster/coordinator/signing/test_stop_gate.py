"""A coordinator sends an order only after the node has confirmed the stops that were waiting before it."""

from worlds.absences import drop
from worlds.stops import StopWorld

from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind


def orders_to(world, name):
    return [
        sent for sent in world.seats["coord"].said if sent.addressee == world.key(name) and is_order(sent)
    ]


def is_order(outgoing):
    return header_of(outgoing.letter).kind is Kind.ORDER


def test_an_order_waits_for_the_confirmation():
    world = StopWorld()
    world.drop_board("coord", *world.node_names)
    world.spread_stop()
    view = world.pay()
    assert not world.run(world.signers, ms=10_000)
    drop(world)
    assert world.run(lambda: view.final is not None, ms=20_000)


def test_a_node_that_confirms_nothing_is_not_chosen():
    world = StopWorld()
    world.drop_board("coord", "node0")
    world.spread_stop()
    view = world.pay()
    assert world.run(lambda: view.final is not None, ms=2_000)
    assert world.signers() == {"node1", "node2"}


def test_the_repeat_of_an_order_waits_for_a_stop_that_came_after_the_first():
    world = StopWorld()
    world.stop("node2")
    drop(world, lambda sent: sent.kind is Kind.ORDER)
    world.pay()
    assert world.run(lambda: orders_to(world, "node0"), ms=2_000)
    world.drop_board("coord", "node0")
    world.spread_stop()
    world.settle(20_000)
    assert len(orders_to(world, "node0")) == 1


def flood_until(world, is_done):
    """Let a new stop overtake each of the nodes' confirmations. Return True if `is_done` within five seconds."""
    overtaken = [None]

    def slow(sent):
        if sent.sender in world.node_names:
            sent.delay_ms = 100
            overtaken.extend([sent] if sent.kind is Kind.BOARD else [])
        return [sent]

    def flood():
        if overtaken:
            overtaken.clear()
            world.sign_stop()
        return is_done()

    world.hook = slow
    return world.run(flood, ms=5_000)


def test_a_flood_of_later_stops_blocks_no_payment():
    world = StopWorld()
    world.spread_stop()
    view = world.pay()
    assert flood_until(world, lambda: view.final is not None)
    assert world.coordinator.board_sync.lacks_stops(world.key("node0"))


def test_a_flood_of_later_stops_keeps_no_node_behind():
    world = StopWorld()
    world.spread_stop()
    world.restart("node0")
    assert flood_until(world, lambda: not world.is_behind("node0"))
