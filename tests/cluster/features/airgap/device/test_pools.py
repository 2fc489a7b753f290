# tier: all
"""With two air-gapped signers in a quorum, each pooled nonce is used once, whatever happens to the disk."""

from contextlib import nullcontext
from functools import partial

import pytest
from worlds.air_gapped import DAY_MS, PowerCut, SafeWorld, needing
from worlds.codes import has_code

from cluster.errors import NonceError, StateError, UsageError
from cluster.features.airgap.coordinator.handler import OfflineHandler
from cluster.features.airgap.device.members import without_bundle
from cluster.features.airgap.device.pool import StoredPool
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.offline import Outcome

BOTH = ("node3", "node4")


def pooled(size=32, **more):
    world = SafeWorld(3, 5, away=2, policy=needing("role3, role4"), **more).with_wallet()
    for name in BOTH if size else ():
        world.round_trip(None, name, pool=size)
    return world


def pool_of(world, name="node3"):
    return decode(world.keepers[name].pools[world.wallet.wallet_id], StoredPool)


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_three_of_five_with_one_visit_to_each(scheme):
    world = pooled(scheme=scheme)
    world.restart("coord")
    world.later(0)
    view = world.asks(coins=2)
    first = world.visit(world.export(view, *BOTH), "node3")
    told = world.hand_in(first)
    assert (told.outcome, told.nodes) == (Outcome.AWAITED, (world.key("node4"),))
    second = world.visit(world.export(view, *BOTH[::-1]), "node4")
    world.switch_off("node0", "node1")
    world.later(3 * DAY_MS)
    assert world.hand_in(second).outcome is Outcome.FINAL
    assert world.is_paid(view)
    assert (view.signed.signers, pool_of(world).left) == ((2, 3, 4), "26 of 32 left")


def test_all_devices_offline_from_the_key_to_a_payment():
    world = SafeWorld(2, 3, away=3).with_wallet()
    for name in world.offline:
        world.round_trip(None, name, pool=4)
    view = world.asks()
    world.round_trip(view, "node0", "node2")
    assert world.round_trip(view, "node2", "node0").outcome is Outcome.FINAL
    assert world.is_paid(view)


@pytest.mark.parametrize("size", [0, 1])
def test_without_enough_in_the_pools_there_is_no_bundle(size):
    world = pooled(size)
    with pytest.raises(NonceError, match="node3, node4", check=has_code("pool-missing")):
        world.export(world.asks(coins=2), *BOTH)
    assert bool(world.keepers["node3"].pools) == bool(size), "there is none unless it is asked for"


def with_the_same_numbers(world):
    """Two payments, for which an evil coordinator draws the same nonces."""
    for label in "ab":
        for stock in world.coordinator.parts.find(OfflineHandler).known.stocks.values():
            stock.drawn = 0
        yield world.export(world.asks(label=label), *BOTH)


def test_a_number_serves_one_session_and_that_one_again():
    world = pooled()
    first, second = with_the_same_numbers(world)
    for _ in range(2):
        world.visit(first, "node3")
    with pytest.raises(NonceError, check=has_code("pool-exhausted")):
        world.visit(second, "node3")
    assert len(world.signed("node3")) == pool_of(world).used == 3


@pytest.mark.parametrize("restored", ["pool", "records", "pool records"])
def test_a_restored_backup_burns_the_pool(restored):
    """No other node knows of the first round trip, because its reply is never imported."""
    world = pooled()
    keeper, disk = world.keepers["node3"], world.seats["node3"].disk
    first, second = with_the_same_numbers(world)
    image, pools, paper = list(disk), dict(keeper.pools), keeper.paper
    world.visit(first, "node3")
    if "records" in restored:
        disk[:] = image
    if "pool" in restored:
        keeper.pools = pools
    if restored == "pool":
        keeper.paper = paper  # the records alone must detect the reuse
    # If pool and records disagree, the pool is destroyed before the bundle is read.
    code = "pool-destroyed" if restored == "pool records" else "pool-missing"
    with pytest.raises(NonceError, match="--pool 256", check=has_code(code)):
        world.visit(second, "node3")
    assert not any(keeper.pools.values())


def test_the_others_burn_it_when_the_paper_is_old_too():
    world = pooled()
    keeper, disk = world.keepers["node3"], world.seats["node3"].disk
    bundles, before = with_the_same_numbers(world), (list(disk), dict(keeper.pools), keeper.paper)
    world.hand_in(world.visit(next(bundles), "node3"))
    world.later(0)
    disk[:], keeper.pools, keeper.paper = before
    with pytest.raises(StateError) as raised:
        world.visit(next(bundles), "node3")
    assert raised.value.code == "rollback"
    assert not any(keeper.pools.values())


def test_a_nonce_is_gone_from_the_disk_before_it_serves():
    world = pooled()
    keeper, disk = world.keepers["node3"], world.seats["node3"].disk
    bundle, before, seen = world.export(world.asks(), *BOTH), (list(disk), dict(keeper.pools)), set()
    for writes in range(9):
        disk[:], keeper.pools, keeper.writes_left = before[0], dict(before[1]), writes
        with pytest.raises(PowerCut):
            world.visit(bundle, "node3")
        seen.add(pool_of(world).used - len(world.signed("node3")))
    assert seen == {0, 1}


def test_the_pool_itself_gives_out_no_nonce_twice_beyond_its_end_or_once_it_is_destroyed():
    world = pooled(4)
    run = without_bundle(world.premises("node3"))

    def assert_refused(first, count):
        before = dict(world.keepers["node3"].pools)
        with pytest.raises(ValueError, match="used up"):
            run.do(partial(run.pools.use_up, world.wallet, first, count))
        assert world.keepers["node3"].pools == before

    run.do(partial(run.pools.use_up, world.wallet, 1, 1))
    for first, count in ((0, 1), (1, 1), (3, 2)):
        assert_refused(first, count)
    run.pools.burn(world.wallet.wallet_id)
    assert_refused(2, 1)


def test_stuck_randomness_makes_no_pool_twice():
    world = pooled(0)
    bundle, digests = world.export(None, "node3"), set()
    world.entropy = lambda: bytes(32)
    for _ in range(2):
        world.visit(bundle, "node3", pool=2)
        digests.add(pool_of(world).digest)
    assert len(digests) == 2


@pytest.mark.parametrize(
    ("scheme", "t", "signs"), [("frost", 3, False), ("frost", 2, True), ("musig2", 3, True)]
)
def test_a_pool_meets_a_demand_only_where_its_maker_must_sign(scheme, t, signs):
    """In FROST a third signer can cancel its nonces, and finish with other shares."""
    policy = needing("role3")
    world = SafeWorld(t, 4, away=2, policy=policy, safe=policy, scheme=scheme).with_wallet()
    for name in world.offline:
        world.round_trip(None, name, pool=4)
    bundle = world.export(world.asks(), *world.offline)
    with nullcontext() if signs else pytest.raises(UsageError, match="role3"):
        world.visit(bundle, "node2")
    assert bool(world.signed("node2")) == signs
