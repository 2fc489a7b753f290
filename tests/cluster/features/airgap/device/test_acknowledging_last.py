"""A signer that confirms its backup last completes the wallet at once, but never without every other backup."""

import pytest
from worlds.air_gapped import SafeWorld


def before_the_certificate(scheme):
    world = SafeWorld(scheme=scheme)
    view = world.propose(world.charter())
    for _ in range(2):
        world.online_owners(view.charter)
        world.round_trip()
    return world, view


def may_receive(world):
    [wallet] = world.keepers["node2"].visit.node.keygen.wallets.values()
    return wallet.may_receive


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_it_needs_no_last_bundle_and_can_repeat_a_lost_answer(scheme):
    world, view = before_the_certificate(scheme)
    world.visit(world.export(), is_joining=True)
    assert not may_receive(world)
    world.online_owners(view.charter)
    world.visit(world.export(), is_joining=True)
    assert may_receive(world) and view.wallet is None
    world.round_trip(is_joining=True)
    assert world.run(lambda: view.wallet is not None)


def test_one_acknowledgement_cannot_stand_for_another():
    world, view = before_the_certificate("frost")
    world.online_owners(view.charter)
    [keygen] = world.seats["coord"].machine.keygen.makings.values()
    keygen.acks[1] = keygen.acks[0]
    world.visit(world.export(), is_joining=True)
    assert not may_receive(world)
