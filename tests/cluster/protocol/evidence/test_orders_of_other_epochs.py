# tier: all
"""A node accuses a coordinator of an order's members only if no share epoch can explain them."""

import pytest
from worlds.crossing import CrossingWorld
from worlds.evil import deliver_greeted, resigned
from worlds.proofs import convicted, files_of

from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind

CHANGES = {
    "a newcomer signs": (2, 3, lambda world: world.node_edits("node0", world.new_node("shop"))),
    "a lower threshold": (3, 3, lambda world: world.node_edits("node0", t=2)),
    "a removal and a lower threshold": (3, 4, lambda w: w.node_edits("node0", t=2, node1=Exit.RETIRED)),
}


def held_order(world, seat):
    """Wait until the coordinator has sent an order to a node, and return it undelivered."""
    held, hook = [], world.hook

    def holding(envelope):
        if (envelope.addressee, envelope.kind) == (seat, Kind.ORDER):
            held.append(envelope)
        else:
            yield from hook(envelope)

    world.hook = holding
    assert world.run(lambda: bool(held), ms=40_000)
    world.hook = hook
    return held[0]


def gone_codes(world, seat):
    said = (open_message(out.letter, out.signature, world.key(seat)) for out in world.seats[seat].said)
    return {message.body.code for message in said if message.header.kind is Kind.GONE}


@pytest.mark.parametrize(("t", "n", "edits"), CHANGES.values(), ids=CHANGES)
def test_a_node_from_an_old_disk_does_not_accuse_the_coordinator_of_a_later_order(t, n, edits):
    world = CrossingWorld(t, n)
    world.lost = {(seat, Kind.NONCES) for seat in (*world.node_names, "shop")}
    view = world.ask()
    disk = list(world.seats["node0"].disk)
    world.change(edits(world))
    for seat in world.running[1:-1]:
        world.stop(seat)
    world.lost = set()
    for seat in world.running:
        world.restart(seat)
    order = held_order(world, "node0")

    world.seats["node0"].disk[:] = disk
    world.restart("node0")
    deliver_greeted(world, order)
    assert not world.node("node0").roster.shares and not world.signatures("node0", view)
    assert not files_of(world, "node0") and not world.accusations()
    assert gone_codes(world, "node0") == {"order-epoch"}


@pytest.mark.parametrize("is_reshared", [False, True])
@pytest.mark.parametrize("order", [(1, 0), (0, 0), (0,)], ids=["reversed", "repeated", "alone"])
def test_an_order_that_no_epoch_explains_is_listed_and_convicts(is_reshared, order):
    world = CrossingWorld()
    if is_reshared:
        world.change(world.node_edits("node0"))
    world.stop("node2")
    world.lost = {("node0", Kind.NONCES)}
    world.ask()
    world.lost = set()
    world.restart("node0")
    honest = held_order(world, "node0")
    entries = open_message(honest.letter, honest.signature, world.key("coord")).body.entries
    world.deliver(resigned(world, honest, entries=tuple(entries[i] for i in order)))
    assert convicted(world, files_of(world, "node0")["order-false"]) == "coord"
