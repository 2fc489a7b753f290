# tier: all
"""No nonce made for old shares signs with new ones, and a bundle or answer from before a change blames nobody."""

import pytest
from worlds.air_gapped import forged, needing
from worlds.air_gapped_nodes import SPARE, DealingWorld
from worlds.codes import has_code

from cluster.errors import NonceError
from cluster.features.airgap.device.envelope import AnswerEnvelope, unwrap, wrap
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.spending.offline import Outcome

BOTH = ("node2", "node3")


@pytest.fixture
def world():
    world = DealingWorld().with_wallet()
    yield world
    assert not world.complaints()


def open_payment(world, *names):
    """Return a payment that needs the air-gapped signers, and its bundle."""
    world.switch_off("node1")
    view = world.asks()
    return view, world.export(view, *names)


def test_a_payment_bundle_from_before_the_change_is_refused_and_a_new_export_is_signed(world):
    world.refreshes()
    view, old = open_payment(world)
    world.trip()
    with pytest.raises(NonceError, check=has_code("other-shares")):
        world.visit(old, older=True)
    assert not world.signed(SPARE)
    assert world.round_trip(view, SPARE).outcome is Outcome.FINAL


def test_an_answer_from_before_the_change_is_not_used_although_the_indexes_have_moved():
    world = DealingWorld(2, 4).with_wallet()
    world.stop("node2")
    world.approves(world.node_edits("node0", node2=Exit.LOST), "node1")
    view, bundle = open_payment(world, "node3")
    old = world.visit(bundle)
    world.trip("node3")
    assert world.holders("coord", world.wallet) == (2, ("node0", "node1", "node3"))
    assert world.hand_in(old).outcome is Outcome.NONCES_LOST
    assert not world.complaints() and not world.signed("node0")
    assert world.round_trip(view, "node3").outcome is Outcome.FINAL
    first, second = world.signed("node3")
    assert first.pubnonces != second.pubnonces


def test_an_answer_does_not_wait_for_a_node_that_was_removed_meanwhile():
    world = DealingWorld(2, 4, policy=needing("role3") + "change: {cooldown: 48h}\n").with_wallet()
    old = world.visit(world.export(world.asks(), "node3"))
    world.stop("node2")
    world.approves(world.node_edits("node0", node2=Exit.LOST), "node1")
    assert world.hand_in(old).outcome is Outcome.NONCES_LOST


def test_a_removed_signers_answer_is_not_used():
    world = DealingWorld(2, 4, policy=needing("role3") + "change: {cooldown: 48h}\n").with_wallet()
    old = world.visit(world.export(world.asks(), "node3"))
    world.approves(world.node_edits("node0", node3=Exit.STOLEN), "node1")
    assert world.hand_in(old).outcome is not Outcome.FINAL
    assert not world.complaints() and not any(map(world.signed, world.online))


def test_a_signer_whose_answer_has_not_arrived_refuses_payments_with_the_old_shares(world):
    world.refreshes()
    world.visit(world.export(None, SPARE))
    view, bundle = open_payment(world)
    with pytest.raises(NonceError, match="round trip without an ID", check=has_code("other-shares")):
        world.visit(bundle)
    world.trip()
    assert world.round_trip(view, SPARE).outcome is Outcome.FINAL


def test_nonces_that_were_held_for_old_shares_do_not_sign_with_new_ones():
    world = DealingWorld(3, 4, away=2).with_wallet()
    view, bundle = open_payment(world, *BOTH)
    old = world.visit(bundle, "node2")
    world.restart("node1")
    world.refreshes()
    for name in ("node2", "node2", "node3", "node2"):
        world.trip(name)
    assert world.shares("coord", world.wallet).links
    assert world.hand_in(old).outcome is Outcome.NONCES_LOST
    # A coordinator that lies relays them all the same.
    world.hand_in(wrap(AnswerEnvelope(forged(world, unwrap(old).answer, {"session_id": epoch(world, view)}))))
    world.round_trip(view, *BOTH[::-1])
    assert world.visit_in_turn(view, *BOTH) == ["node2", "node3", "node2"]
    assert not world.complaints()


def epoch(world, view):
    return header_of(unwrap(world.export(view, *BOTH)).bundle.letter).session_id
