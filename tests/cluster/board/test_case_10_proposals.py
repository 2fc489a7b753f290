"""A spare that is off blocks no proposal, also if only it has a stop on the subject."""

from worlds.suppliers import COOLDOWN_MS, SupplierWorld


def test_a_payee_and_a_raise_go_through_while_the_spare_is_off():
    world = SupplierWorld()
    world.stop("coord")
    world.push(world.made_up_removal("cara")[1], to=("node2",))
    world.stop("node2")
    world.restart("coord")
    world.settle(11_000)
    world.reply(world.propose_amounts({"usual": "1btc"}), "ann", "ben")
    world.add()
    assert (world.listing(), world.usual("node0", "node1")) == ({"node0", "node1"}, [100_000_000] * 2)
    assert world.is_paid_unasked()


def test_a_stop_that_a_spare_brings_back_wins_and_blocks_only_the_proposal_that_did_not_name_it():
    world = SupplierWorld()
    world.stop("coord")
    world.push(world.made_up_removal("cara")[1], to=("node2",))
    world.stop("node2")
    world.restart("coord")
    world.settle(11_000)
    world.add()
    world.restart("node2")
    world.settle(11_000)
    world.wait(COOLDOWN_MS)
    assert not world.listing()
    world.add()
    assert world.listing() == world.everyone
