# tier: all
"""No nonce made for old shares signs with new ones, and a bundle or answer from before a change blames nobody."""

import pytest
from worlds.air_gapped import body, forged, needing
from worlds.air_gapped_nodes import SPARE, DealingWorld
from worlds.codes import has_code

from cluster.errors import NonceError, UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.offline import Outcome

BOTH = ("node2", "node3")


@pytest.fixture
def world():
    world = DealingWorld().with_wallet()
    yield world
    assert not world.complaints()


@pytest.fixture
def pooled():
    """A 3-of-4 whose two air-gapped signers have pools."""
    world = DealingWorld(3, 4, away=2).with_wallet()
    for name in BOTH:
        world.trip(name, pool=8)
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


def refresh(world, **wishes):
    """Refresh a 3-of-4, in which node2 deals and then receives, and node3 completes the link."""
    world.refreshes()
    assert "once the dealers are complete" in world.trip("node2")
    world.trip("node2")
    screen = world.trip("node3", **wishes)
    assert world.shares("coord", world.wallet).links
    return screen


def test_pools_end_with_their_shares_at_the_signers_and_at_the_coordinator(pooled):
    assert "nonce pool does not fit its present shares" in refresh(pooled)
    assert not any(pooled.keepers["node3"].pools.values())
    pooled.wallet = pooled.current(pooled.wallet)
    pooled.switch_off("node1")
    view = pooled.asks()
    with pytest.raises(NonceError, match="node2, node3", check=has_code("pool-missing")):
        pooled.export(view, *BOTH)
    assert "was destroyed" in pooled.trip("node2", pool=8)
    pooled.trip("node3", pool=8)
    pooled.round_trip(view, *BOTH)
    assert pooled.round_trip(view, *BOTH[::-1]).outcome is Outcome.FINAL


def test_a_pool_made_in_the_run_that_completes_the_link_is_for_the_new_share(pooled):
    refresh(pooled, pool=8)
    pooled.trip("node2", pool=8)
    pooled.wallet = pooled.current(pooled.wallet)
    pooled.switch_off("node1")
    view = pooled.asks()
    pooled.round_trip(view, *BOTH)
    assert pooled.round_trip(view, *BOTH[::-1]).outcome is Outcome.FINAL


def test_an_old_pool_stays_unusable_if_its_file_comes_back(pooled):
    keeper = pooled.keepers["node3"]
    _, old = open_payment(pooled, *BOTH[::-1])
    pooled.visit(old, "node3")
    saved = dict(keeper.pools)
    pooled.restart("node1")
    refresh(pooled)
    keeper.pools.update(saved)
    pooled.trip("node3")
    assert not any(keeper.pools.values())


def test_another_signers_pool_from_before_the_change_is_refused(pooled):
    _, old = open_payment(pooled, *BOTH)
    pooled.restart("node1")
    refresh(pooled, pool=8)
    pooled.trip("node2", pool=8)
    pooled.wallet = pooled.current(pooled.wallet)
    pooled.switch_off("node1")
    new = unwrap(pooled.export(pooled.asks(label="new"), *BOTH)).bundle
    mixed = forged(pooled, new, pools=body(unwrap(old).bundle).pools)
    with pytest.raises(UsageError, match="made for other shares"):
        pooled.visit(wrap(BundleEnvelope(mixed)), "node2")
    assert not pooled.signed("node2")
