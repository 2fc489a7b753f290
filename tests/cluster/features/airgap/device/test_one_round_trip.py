"""A payment takes one round trip to the air-gapped signer, however late the reply and whichever nodes are online."""

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, PowerCut, SafeWorld, locked, needing
from worlds.codes import has_code
from worlds.node_logs import requests_of
from worlds.policed import FRIENDS

from cluster.errors import NoQuorum, StateError, UsageError, Waiting
from cluster.features.airgap.device.errors import bundle_error
from cluster.features.airgap.encodings.bbqr import frames
from cluster.protocol.board.closings import refusals_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.offline import BundleAsk, Outcome
from cluster.protocol.records.log import Anchored
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Answer, ClockConfirmed, Freeze

WITH_SAFE = needing("role2")


@pytest.fixture
def world():
    return SafeWorld(policy=WITH_SAFE).with_wallet()


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
@pytest.mark.parametrize("inputs", [1, 100])
@pytest.mark.parametrize("gone", [0, 1])
def test_one_visit_and_three_days_later_each_quorum_finishes(scheme, inputs, gone):
    rich = FRIENDS.replace("5_000sat", "50_000sat")
    world = SafeWorld(policy=needing("role2", rich), safe=rich, scheme=scheme).with_wallet()
    view = world.asks(coins=inputs, fee_sats=400 * inputs)
    answer = world.visit(world.export(view))
    world.switch_off(f"node{gone}")
    world.later(3 * DAY_MS)
    assert view.final is None
    assert world.hand_in(answer).outcome is Outcome.FINAL
    assert world.is_paid(view)
    assert (view.signed.signers, world.visits) == ((1 - gone, 2), 1)
    assert (view.subject.route.leaf_for(frozenset(view.signed.signers)) is not None) == (scheme == "musig2")


@pytest.mark.parametrize("kind", ["musig", "multi"])
@pytest.mark.parametrize("away", [1, 3])
def test_by_a_recovery_leaf(kind, away):
    leaves = (LeafPlan(name="late", kind=kind, keys=(0, 2), needed=2, older=10, after=0, wallet=bytes(32)),)
    policy = FRIENDS.replace("lists:", "leaves: [late]\nlists:").replace(
        "{pays_only", "{by_leaf: [late], pays_only"
    )
    world = SafeWorld(policy=policy, safe=policy, leaves=leaves, away=away).with_wallet()
    view = world.asks(locked(world, 0, sequence=10), leaf="late")
    visited = world.visit_in_turn(view, *["node2", "node0"][:away])
    assert len(visited) == (1 if away == 1 else 3 if kind == "musig" else 2)


def test_two_inputs_fit_twelve_frames_both_ways(world):
    bundle = world.export(world.asks(coins=2), at="node1")
    assert len(frames(bundle, 27)) <= 12
    assert len(frames(world.visit(bundle), 27)) <= 12


def test_answers_come_back_in_any_order_and_any_number_of_times(world):
    views = [world.asks(label=str(i)) for i in range(3)]
    bundles = [world.export(view) for view in views]
    answers = [world.visit(bundles[i]) for i in (2, 0, 1)]
    for answer in 2 * answers[::-1]:
        assert world.hand_in(answer, at="node0").outcome is Outcome.FINAL
        world.run(ms=6_000)
    assert all(map(world.is_paid, views))
    assert len(world.signed("node0") + world.signed("node1")) == 3


def test_a_node_that_is_cut_off_finishes_it_when_it_is_back(world):
    view = world.asks()
    answer = world.visit(world.export(view))
    honest, world.hook = (
        world.hook,
        lambda one: [] if {one.sender, one.addressee} & set(world.online) else [one],
    )
    world.restart("coord")
    told = world.hand_in(answer)
    assert "node0, node1" in str(bundle_error(told, world.roster, is_import=True))
    world.hook = honest
    assert world.is_paid(view)


@pytest.mark.parametrize("asker", ["client", "node0"])
def test_a_coordinator_that_restarted_unnoticed_answers_the_first_ask(world, asker):
    asks = []

    def count_asks(one):
        asks.extend([one] if one.kind is Kind.BUNDLE_ASK else [])
        return [one]

    world.restart("coord")
    world.hook = count_asks
    assert world.errand(BundleAsk((world.key("node2"),)), asker).outcome is Outcome.READY
    world.run(ms=6_000)
    assert len(asks) == 1


def test_lost_nonces_mean_another_export(world):
    view = world.asks()
    answer = world.visit(world.export(view))
    for name in world.online:
        world.restart(name)
    world.run(ms=6_000)
    assert world.hand_in(answer).outcome is Outcome.NONCES_LOST
    assert world.round_trip(view).outcome is Outcome.FINAL


def test_nonces_are_kept_no_longer_than_the_request(world):
    answer = world.visit(world.export(world.asks()))
    world.later(7 * DAY_MS)
    assert not world.seats["node0"].vault._nonces
    assert isinstance(bundle_error(world.hand_in(answer), world.roster, is_import=True), NoQuorum)


def test_the_online_nodes_judge_again_when_the_answer_comes(world):
    answer = world.visit(world.export(world.asks()))
    for name in world.online:
        world.answer(name, Freeze(world.wallet.wallet_id))
    assert world.hand_in(answer).outcome is not Outcome.FINAL
    assert not world.signed("node0") + world.signed("node1")


def test_no_round_trip_before_an_approval_and_no_second_one_when_it_is_old():
    world = SafeWorld(policy=FRIENDS.replace("then: approve", "then: {ask: {within: 1h}}")).with_wallet()
    world.answer("node0", ClockConfirmed())
    view = world.asks()
    with pytest.raises(Waiting, match="node0, node1", check=has_code("awaiting-approval")):
        world.export(view)
    world.answer("node0", Answer(view.subject.request_id, True))
    answer = world.visit(world.export(view))
    world.later(DAY_MS)
    assert world.hand_in(answer).outcome is Outcome.AWAITED
    world.answer("node0", Answer(view.subject.request_id, True))
    assert world.is_paid(view)


def test_the_signers_log_says_that_its_times_are_those_of_the_bundles(world, tmp_path):
    assert world.hand_in(world.visit(world.export(world.asks()))).outcome is Outcome.FINAL
    [signer], [online] = (requests_of(world, tmp_path, it, with_backup=False) for it in ("node2", "node0"))
    assert (signer.is_dated_by_bundle, online.is_dated_by_bundle) == (True, False)
    assert [reply.name for reply in signer.approved_by] == ["node2"]


def test_the_owner_is_always_asked_and_may_take_a_rejection_back(world):
    view, keeper = world.asks(), world.keepers["node2"]
    bundle, keeper.yes = world.export(view), False
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.REFUSED
    assert not world.signed("node2")
    keeper.yes = True
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL


def test_a_refusal_is_kept_although_its_verdict_is_dated_ahead(world):
    view = world.asks()
    bundle, world.keepers["node2"].yes = world.export(view), False
    answer = world.visit(bundle)
    world.now = replace(world.now, wall_ms=world.now.wall_ms - 3_600_000)
    world.run(ms=12_000)
    assert world.hand_in(answer).outcome is Outcome.SENSELESS
    assert refusals_of(world.coordinator.board, view.subject).keys() == {world.key("node2")}


def test_it_signs_only_in_the_company_that_its_policy_wants():
    world = SafeWorld(policy=WITH_SAFE, safe=needing("role1")).with_wallet()
    view = world.asks()
    world.round_trip(view)
    assert world.is_paid(view)
    assert (view.signed.signers, len(world.signed("node2"))) == ((1, 2), 1)
    world.switch_off("node1")
    with pytest.raises(UsageError, match="none of its quorums", check=has_code("invalid-bundle")):
        world.round_trip(world.asks(label="another"))


def test_people_s_words_travel_in_the_bundle():
    safe = FRIENDS.replace("then: approve", "then: {ask: {people: {treasurer: 1}}}")
    world = SafeWorld(policy=WITH_SAFE, safe=safe, people={"first": ("treasurer",)}).with_wallet()
    view = world.asks()
    assert world.round_trip(view).outcome is Outcome.REFUSED
    world.says("first", view.subject.request_id, True)
    world.run(ms=100)
    assert world.round_trip(view).outcome is Outcome.FINAL


@pytest.mark.parametrize("window", ["lifetime", "24h"])
def test_the_time_in_a_bundle_refills_no_budget(window):
    safe = FRIENDS.replace("velocity: unlimited", f"velocity: [{{window: {window}, sum: 100_000sat}}]")
    world = SafeWorld(policy=WITH_SAFE, safe=safe).with_wallet()
    assert world.round_trip(world.asks()).outcome is Outcome.FINAL
    world.later(400 * DAY_MS)
    assert world.round_trip(world.asks(label="another")).outcome is Outcome.REFUSED
    assert "velocity" in str(world.keepers["node2"].screen)


def test_blocks_are_counted_between_the_lock_times_that_it_signed():
    world = SafeWorld(
        policy=WITH_SAFE, safe=FRIENDS.replace("limits:", "limits:\n  pace: {min_blocks: 144}")
    ).with_wallet()
    tried = [(0,), (1_000,), (1_143,), (999,), (2_000, 0xFFFFFFFF), (1_700_000_000,), (1_144,), (1_145,)]
    signed = [
        one for one in tried if world.round_trip(world.asks(locked(world, *one))).outcome is Outcome.FINAL
    ]
    assert signed == [(1_000,), (1_144,)]


def test_after_a_power_cut_at_any_write_the_same_bundle_goes_on(world):
    keeper = world.keepers["node2"]
    for writes in range(20):
        view = world.asks(label=str(writes))
        bundle, keeper.writes_left = world.export(view), writes
        try:
            world.visit(bundle)
            break
        except PowerCut:
            assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL
            assert len(world.signed("node2")) == 2 * (writes + 1), "once for each quorum"
    assert 5 <= writes < 19


def test_a_restored_disk_repeats_no_nonce_and_is_found_out(world):
    disk, keeper = world.seats["node2"].disk, world.keepers["node2"]
    image, bundle = list(disk), world.export(world.asks())
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL
    first = {kept.pubnonces for kept in world.signed("node2")}
    disk[:] = image
    world.visit(bundle)
    assert not first & {kept.pubnonces for kept in world.signed("node2")}
    disk[:] = image
    view = world.asks(label="another")
    with pytest.raises(StateError) as raised:
        world.round_trip(view)
    assert raised.value.code == "rollback"
    assert not world.signed("node2")
    keeper.accepts = True
    assert world.round_trip(view).outcome is Outcome.FINAL
    assert "recovered" in {record.kind for record in disk}, "its budgets count as used up"


def test_without_its_anchor_it_signs_nothing(world):
    world.seats["node2"].anchor = Anchored(fault="/media/key/anchor is missing")
    with pytest.raises(StateError, check=has_code("rollback")):
        world.round_trip(world.asks())


def test_a_node_that_has_not_approved_reserves_nothing():
    world = SafeWorld(policy=FRIENDS.replace("then: approve", "then: ask")).with_wallet()
    with pytest.raises(Waiting):
        world.export(world.asks())
    assert not world.seats["node0"].vault._nonces


def test_a_client_gets_no_bundle_of_another_s_request():
    class Two(SafeWorld):
        clients = ("client", "other")

    world = Two(policy=WITH_SAFE).with_wallet()
    with pytest.raises(UsageError, match=r"request$", check=has_code("unknown-id")):
        world.export(world.asks(), at="other")


def test_the_air_gapped_signer_refuses_a_lock_that_passed_before_it_saw_the_wallet():
    world = SafeWorld()
    world.leaves = (LeafPlan("late", "pk", (0,), 1, after=world.now.wall_ms // 1000 + 20),)
    view = world.propose(world.charter())
    world.online_owners(view.charter)
    world.run(ms=30_000)
    world.round_trip(None, *world.offline)
    assert world.run(lambda: view.state == "failed")
    assert "keygen-lock" in view.codes
