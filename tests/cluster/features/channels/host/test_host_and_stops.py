"""A payment through channels waits for the stops before it, and for members that are behind."""

from worlds.channel_members import HOST
from worlds.paying_host import Payers
from worlds.stops import sign_stop

from cluster.protocol.messages.kinds import Kind


def test_members_are_asked_only_once_a_quorum_has_confirmed_the_waiting_stops():
    world = Payers()
    hook = world.hook
    world.hook = lambda sent: (
        [] if sent.kind is Kind.BOARD and sent.addressee in world.node_names else hook(sent)
    )
    stop = sign_stop(world)
    assert world.run(lambda: world.seats[HOST].machine.board.get(stop), ms=5_000)
    order = world.ordered()
    world.send_orders(order)
    world.run(ms=5_000)
    assert world.booked() == {0}
    world.hook = hook
    [end] = world.settle_orders(order)
    assert end.preimage


def test_a_member_that_is_behind_approves_no_payment_until_it_has_caught_up():
    world = Payers()
    for name in world.node_names:
        world.node(name).signing.tickets.is_behind = lambda: True
    order = world.ordered()
    world.send_orders(order)
    world.run(ms=5_000)
    assert world.booked() == {0}
    for name in world.node_names:
        node = world.node(name)
        node.signing.tickets.is_behind = lambda: False
        node.catch_up._is_caught_up = False  # so that it catches up once more
    [end] = world.settle_orders(order)
    assert end.preimage
