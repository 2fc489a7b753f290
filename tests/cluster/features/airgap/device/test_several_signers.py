# tier: all
"""Several air-gapped signers pay together, and no nonce meets two sessions, which the world checks at each write."""

from contextlib import nullcontext
from copy import deepcopy

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, PowerCut, SafeWorld, body, forged, locked, needing
from worlds.codes import has_code
from worlds.policed import FRIENDS

from cluster.errors import Refused, UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.spending.offline import BundleAsk, Outcome, Quorum
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Freeze

BANK, CELLAR = BOTH = ("node1", "node2")


@pytest.fixture
def world():
    """A 3-of-3 with two air-gapped signers."""
    return SafeWorld(3, 3, away=2).with_wallet()


def second_bundle(world, view):
    """Visit both signers, and return the bundle that the first one waits for."""
    world.round_trip(view, BANK, CELLAR)
    world.round_trip(view, CELLAR, BANK)
    return world.export(view, BANK, CELLAR)


def rival_bundles(world):
    """Return two second bundles, in which the first signer's nonces meet different ones of the last signer."""
    view = world.asks()
    first = second_bundle(world, view)
    world.restart("node0")
    world.later(0)
    world.round_trip(view, CELLAR, BANK)
    second = world.export(view, BANK, CELLAR)
    [one], [other] = (body(unwrap(bundle).bundle).quorums for bundle in (first, second))
    assert one.nonces[0] == other.nonces[0] and one.nonces[1] != other.nonces[1]
    return first, second


def starts_again(answer):
    parts = body(unwrap(answer).answer)
    return bool(parts.held) and not parts.signed and parts.verdict is None


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_two_signers_pay_in_three_trips_with_whichever_online_node_is_left(scheme):
    world = SafeWorld(3, 5, away=2, policy=needing("role3, role4"), scheme=scheme).with_wallet()
    view = world.asks(coins=2)
    world.round_trip(view, "node3", "node4")
    assert not world.signed("node3")
    world.later(DAY_MS)
    world.round_trip(view, "node4", "node3")
    answer = world.visit(world.export(view, "node3", "node4"), "node3")
    world.switch_off("node0", "node1")
    assert world.hand_in(answer).outcome is Outcome.FINAL
    assert world.is_paid(view) and view.signed.signers == (2, 3, 4)
    assert not any(keeper.held.is_waiting() for keeper in world.keepers.values())


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_three_signers_pay_in_the_order_that_the_coordinator_names(scheme):
    world = SafeWorld(3, 3, away=3, scheme=scheme).with_wallet()
    visited = world.visit_in_turn(world.asks(), "node1", "node0", "node2")
    assert visited == ["node1", "node0", "node2", "node0", "node1"]


def test_a_repeated_second_bundle_gets_the_same_signatures_even_after_a_power_cut(world):
    bundle = second_bundle(world, world.asks())
    first = body(unwrap(world.visit(bundle, BANK)).answer)
    world.keepers[BANK].held.wipe()
    again = world.visit(bundle, BANK)
    assert body(body(unwrap(again).answer).signed[0].psigs) == body(first.signed[0].psigs)
    assert len(world.signed(BANK)) == 1
    assert world.hand_in(again).outcome is Outcome.FINAL


@pytest.mark.parametrize("restored", ["nothing", "disk", "memory"])
def test_a_second_bundle_for_the_same_nonces_gets_no_signature(world, restored):
    """The coordinator keeps the first answer to itself, so no other node can reveal the restore."""
    first, second = rival_bundles(world)
    disk, held = world.seats[BANK].disk, world.keepers[BANK].held
    image, memory = list(disk), deepcopy(held._entropies)
    assert not starts_again(world.visit(first, BANK))
    if restored == "disk":
        disk[:] = image
    if restored == "memory":
        held._entropies = memory
    assert starts_again(world.visit(second, BANK))


def test_one_bundle_cannot_use_the_same_nonces_twice():
    world = SafeWorld(3, 4, away=2).with_wallet()
    view = world.asks()
    world.round_trip(view, "node2", "node3")
    world.round_trip(view, "node3", "node2")
    bundle = unwrap(world.export(view, "node2", "node3")).bundle
    one, other = body(bundle).quorums
    lie = forged(world, bundle, quorums=(one, replace(other, nonces=one.nonces)))
    world.visit(wrap(BundleEnvelope(lie)), "node2")
    assert len(world.signed("node2")) == 1


def test_a_power_cut_at_any_write_leaves_no_nonce_for_another_session(world):
    first, second = rival_bundles(world)
    keeper, disk = world.keepers[BANK], world.seats[BANK].disk
    image, memory = list(disk), deepcopy(keeper.held._entropies)
    for writes in range(20):
        disk[:], keeper.held._entropies, keeper.writes_left = image, deepcopy(memory), writes
        try:
            world.visit(first, BANK)
        except PowerCut:
            assert not (world.signed(BANK) and keeper.held.is_waiting())
        else:
            break
    keeper.writes_left = -1
    assert starts_again(world.visit(second, BANK))


@pytest.mark.parametrize("event", ["power cut", "sleep", "clock jump", "copy"])
def test_lost_nonces_cost_two_trips_and_the_payment_goes_on(world, event):
    view = world.asks()
    bundle, keeper = second_bundle(world, view), world.keepers[BANK]
    if event == "power cut":
        keeper.held.wipe()
    keeper.asleep_ms = 6_000 * (event == "sleep")
    keeper.jumped_ms = -6_000 * (event == "clock jump")
    keeper.copies = [True] * (event == "copy")
    answer = world.visit(bundle, BANK)
    assert starts_again(answer) and not world.signed(BANK)
    assert world.hand_in(answer).nodes[0] == world.key(CELLAR)
    assert world.visit_in_turn(view, CELLAR, BANK) == [CELLAR, BANK]


def test_a_sleep_at_the_last_question_is_noticed(world):
    bundle, keeper = second_bundle(world, world.asks()), world.keepers[BANK]
    confirms = keeper.confirms

    def sleeps_and_confirms(ticket):
        keeper.asleep_ms = 60_000
        return confirms(ticket)

    keeper.confirms = sleeps_and_confirms
    assert starts_again(world.visit(bundle, BANK))


def test_the_nonces_end_with_the_request(world):
    world.round_trip(world.asks(), *BOTH)
    world.later(6 * DAY_MS)
    assert world.keepers[BANK].held.is_waiting()
    world.later(DAY_MS)
    assert not world.keepers[BANK].held.is_waiting()


def test_a_restored_signer_with_stuck_randomness_holds_other_nonces(world):
    bundle, disk = world.export(world.asks(), *BOTH), world.seats[BANK].disk
    image, nonces = list(disk), set()
    world.entropy = lambda: bytes(32)
    for _ in range(2):
        disk[:] = image
        world.keepers[BANK].jumped_ms += 1
        [part] = body(unwrap(world.visit(bundle, BANK)).answer).held
        nonces.add(body(part.nonces).pubnonces)
    assert len(nonces) == 2


def test_a_restarted_coordinator_goes_on_with_the_same_answers(world):
    view = world.asks()
    answers = []
    for names in (BOTH, BOTH[::-1]):
        answers.append(world.visit(world.export(view, *names), names[0]))
        world.hand_in(answers[-1])
    world.restart("coord")
    world.later(0)
    assert [world.hand_in(answer).nodes[0] for answer in answers] == [world.key(CELLAR), world.key(BANK)]
    assert world.visit_in_turn(view, *BOTH) == [BANK]


def test_after_an_online_nodes_restart_only_the_last_signer_repeats_its_step(world):
    view = world.asks()
    world.round_trip(view, *BOTH)
    answer = world.visit(world.export(view, CELLAR, BANK), CELLAR)
    world.restart("node0")
    world.later(0)
    assert world.hand_in(answer).nodes[0] == world.key(CELLAR)
    assert world.visit_in_turn(view, CELLAR, BANK) == [CELLAR, BANK]


def test_a_refusal_at_the_second_bundle_wipes_the_nonces(world):
    bundle, keeper = second_bundle(world, world.asks()), world.keepers[BANK]
    keeper.yes = False
    answer = body(unwrap(world.visit(bundle, BANK)).answer)
    assert answer.verdict and not answer.signed and not keeper.held.is_waiting()


def test_a_refusal_wipes_the_nonces_also_after_an_earlier_signature(world):
    view, keeper = world.asks(), world.keepers[BANK]
    world.visit(second_bundle(world, view), BANK)
    world.restart("coord")
    world.later(0)
    bundle, keeper.yes = second_bundle(world, view), False
    with pytest.raises(Refused):
        world.visit(bundle, BANK)
    assert not keeper.held.is_waiting()


def test_a_signer_that_refused_is_not_named_as_the_next():
    world = SafeWorld(3, 5, away=2, policy=needing("role3")).with_wallet()
    view = world.asks()
    world.round_trip(view, "node4", "node3")
    signed = world.visit(world.export(view, "node3", "node4"), "node3")
    world.switch_off("node1", "node2")
    world.keepers["node4"].yes = False
    assert world.round_trip(view, "node4", "node3").outcome is Outcome.REFUSED
    assert world.hand_in(signed).outcome is not Outcome.NEXT_SIGNER


def test_an_online_node_cannot_pass_for_an_air_gapped_one():
    """The signer would see neither that node's log head, nor its own as that node knows it."""
    world = SafeWorld(2, 2).with_wallet()
    bundle = unwrap(world.export(world.asks())).bundle
    [reserved] = body(bundle).reserved
    quorum = Quorum((), (body(reserved).entry.nonces,))
    lie = forged(world, bundle, reserved=(), offline=(0, 1), quorums=(quorum,))
    with pytest.raises(UsageError, match="not those of its air-gapped signers"):
        world.visit(wrap(BundleEnvelope(lie)))
    assert not world.signed("node1")


@pytest.mark.parametrize(("keys", "signs"), [((0, 1, 2), False), ((1, 2), True)])
def test_a_plain_key_meets_a_demand_only_where_it_must_sign(keys, signs):
    leaves = (LeafPlan(name="late", kind="multi", keys=keys, needed=2, older=10),)
    policy = FRIENDS.replace("lists:", "leaves: [late]\nlists:").replace(
        "{pays_only", "{by_leaf: [late], pays_only"
    )
    world = SafeWorld(policy=policy, safe=needing("role2", policy), leaves=leaves, away=2).with_wallet()
    bundle = world.export(world.asks(locked(world, 0, sequence=10), leaf="late"), *BOTH)
    with nullcontext() if signs else pytest.raises(UsageError, match="role2"):
        world.visit(bundle, BANK)
    assert bool(world.signed(BANK)) == signs


def test_a_freeze_between_the_bundles_stops_the_payment(world):
    view = world.asks()
    answer = world.visit(second_bundle(world, view), BANK)
    world.answer("node0", Freeze(NO_WALLET, DAY_MS))
    assert world.hand_in(answer).outcome is not Outcome.FINAL
    assert not world.signed("node0")


def test_a_request_that_expired_between_the_bundles_gets_no_next_one(world):
    answer = world.visit(world.export(world.asks(), *BOTH), BANK)
    world.later(8 * DAY_MS)
    assert world.hand_in(answer).outcome in {Outcome.ENDED, Outcome.UNKNOWN}


def test_a_command_that_cannot_wait_hands_out_no_nonces(world):
    with pytest.raises(UsageError, check=has_code("no-terminal")):
        world.visit(world.export(world.asks(), *BOTH), BANK, held=None)


def test_the_coordinator_takes_only_a_signers_own_nonces_for_possible_cosigners(world):
    view = world.asks()
    answer, other = (unwrap(world.visit(world.export(view, *it), it[0])).answer for it in (BOTH, BOTH[::-1]))
    for changes in ({"held": body(other).held}, {"offline": (1, 9)}, {"offline": (0, 2)}):
        assert world.errand(BundleAsk(answer=forged(world, answer, **changes))).outcome is Outcome.SENSELESS


def test_the_next_bundle_comes_from_the_coordinator_that_has_the_nonces():
    world = SafeWorld(3, 3, away=2, coordinators=("coord", "spare")).with_wallet()
    view, keys = world.asks(), tuple(map(world.key, world.offline))
    world.later(30_000)  # the second coordinator learns of the request from the online node
    for coordinator in world.roster.coordinators:
        told = world.errand(BundleAsk(keys, view.subject.request_id.hex(), coordinator=coordinator.identity))
        assert header_of(told.bundle.letter).sender == coordinator.identity


@pytest.mark.parametrize(
    ("scheme", "t", "signs"), [("frost", 3, False), ("frost", 2, True), ("musig2", 3, True)]
)
def test_another_signers_nonces_meet_a_demand_only_where_it_must_sign(scheme, t, signs):
    """In FROST a third signer can cancel those nonces, and finish with other shares."""
    policy = needing("role3")
    world = SafeWorld(t, 4, away=2, policy=policy, safe=policy, scheme=scheme).with_wallet()
    view = world.asks()
    world.round_trip(view, "node3", "node2")
    bundle = world.export(view, "node2", "node3")
    with nullcontext() if signs else pytest.raises(UsageError, match="role3"):
        world.visit(bundle, "node2")
    assert bool(world.signed("node2")) == signs
