"""Key generation, policies, drills and rescues with an air-gapped signer."""

from contextlib import suppress

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, PowerCut, SafeWorld, forged
from worlds.policed import FRIENDS
from worlds.rescuing import Rescue, RescueWorld
from worlds.spends import RESCUE, sweep

from assent.cli.commands import run
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.protocol.messages.changes.policies import MAX_WAIT_MS
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.spending.offline import BundleAsk, Outcome
from cluster.protocol.requests.drills import proves_alone
from cluster.signer.node.owner_commands import Answer, ClockConfirmed, PolicyProposed, QuarantineEnded

SMALL = FRIENDS.replace("sent: unlimited", "sent: 10_000sat") + "change: {nodes: [role0], cooldown: 48h}\n"
LARGE = SMALL.replace("10_000sat", "50_000sat")


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
@pytest.mark.parametrize("writes", range(6))
def test_a_key_by_files_interrupted_at_every_step(scheme, writes):
    """In each round trip the power fails once, each file is imported twice, and all machines restart in transit."""
    world = SafeWorld(scheme=scheme)
    view, keeper = world.propose(world.charter()), world.keepers["node2"]
    for _ in range(3):
        world.online_owners(view.charter)
        assert world.errand(BundleAsk()).nodes == (world.key("node2"),), "who is awaited"
        bundle, keeper.writes_left = world.export(), writes
        with suppress(PowerCut):
            world.visit(bundle)
        keeper.writes_left = -1
        answer = world.visit(bundle)
        for name in (*world.online, "coord"):
            world.restart(name)
        world.later(3_600_000)
        for _ in range(2):
            assert world.hand_in(answer).outcome is Outcome.TAKEN
    assert world.run(lambda: view.wallet is not None)
    assert world.visit(world.export()) is None
    [there] = keeper.visit.node.keygen.wallets.values()
    assert there.may_receive and there.acknowledgement == view.wallet.acknowledgement


def test_its_owner_may_decline_a_wallet():
    world = SafeWorld()
    view, world.keepers["node2"].yes = world.propose(world.charter()), False
    world.online_owners(view.charter)
    world.round_trip()
    assert world.run(lambda: view.codes == ("keygen-declined",))


def pays(world):
    world.switch_off("node1")
    outcome = world.round_trip(world.asks(label=world.entropy().hex()), "node2").outcome
    world.restart("node1")
    world.later(0)
    return outcome is Outcome.FINAL


def test_a_tighter_policy_holds_at_once():
    world = SafeWorld(safe=LARGE).with_wallet()
    assert pays(world)
    world.visit(world.export(), policy=PolicyProposed(SMALL))  # its answer is not imported
    assert not pays(world)


@pytest.mark.parametrize("lacks", ["", "time", "consent", "no veto"])
def test_the_other_nodes_count_the_cooldown_of_a_looser_one(lacks):
    world = SafeWorld(safe=SMALL).with_wallet()
    answer = world.visit(world.export(), policy=PolicyProposed(LARGE))
    world.later(3 * DAY_MS)  # a change that nobody has been told of is not pending
    world.hand_in(answer)
    world.run(ms=100)
    [change] = world.node("node0").policies.heard.heard
    for yes in {"consent": [], "no veto": [True, False]}.get(lacks, [True]):
        world.answer("node0", Answer(change, yes))
    world.later(2 * DAY_MS - (600_000 if lacks == "time" else 0))
    world.round_trip(None, "node2")
    assert pays(world) == (not lacks), world.keepers["node2"].screen


def test_it_consents_to_another_node_s_change():
    world = SafeWorld(policy=SMALL.replace("role0", "role2")).with_wallet()
    world.answer("node0", ClockConfirmed())
    world.propose_policy("node0", LARGE)
    world.later(3 * DAY_MS)
    changes = world.node("node0").policies.own
    assert changes.pending
    world.round_trip()
    assert world.run(lambda: [one.code for one in changes.ended.values()] == ["in-force"])


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_a_drill_needs_no_other_node_and_proves_this_share_now(scheme):
    world = SafeWorld(scheme=scheme).with_wallet()
    world.switch_off(*world.online)
    nonce = world.entropy()
    [drilled] = stored_message(unwrap(world.visit(world.export(drill=nonce))).answer).body.drilled
    assert proves_alone(world.wallet, 2, nonce, drilled)
    assert not proves_alone(world.wallet, 2, world.entropy(), drilled)
    assert not proves_alone(world.wallet, 1, nonce, drilled)
    assert not proves_alone(world.wallet, 2, nonce, replace(drilled, psig=nonce))


def test_a_rescue_with_one_node_and_the_safe_and_no_coordinator():
    class Left(SafeWorld, RescueWorld):
        pass

    policy = SMALL + f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'
    world = Left(policy=policy, safe=policy).with_wallet()
    world.switch_off("coord", "client", "node1")
    world.open("node0", "node0")
    world.answer("node0", QuarantineEnded())
    rescue, node = Rescue(world, world.wallet, sweep(world.wallet, RESCUE)), world.node("node0")
    rescue.greet("node0")
    rescue.answer("node0")

    def phone_request(ask):
        step = node.carry(ask, world.now, world.entropy())
        world.perform("node0", step)
        rescue.receive("node0", step)
        return node.courier.told

    told = phone_request(BundleAsk((world.key("node2"),), rescue.subject.request_id.hex()))
    phone_request(BundleAsk(answer=unwrap(world.visit(wrap(BundleEnvelope(told.bundle)))).answer))
    assert rescue.state == "final"


@pytest.mark.parametrize(
    ("old", "new", "errors"),
    [
        ("velocity: unlimited", "velocity: [{window: lifetime, sum: 1btc}]\n  pace: {min_blocks: 144}", 0),
        ("velocity: unlimited", "velocity: [{window: 24h, sum: 1btc}]", 1),
        ("sent: unlimited", "sent: unlimited, keep: 1btc", 1),
        ("then: approve", "then: {ask: {within: 1h}}", 1),
        ("then: approve", "then: {wait: {delay: 1h}}", 1),
        ("then: approve", "then: grant", 1),
        ("{pays_only", "{listed_for: 7d, pays_only", 1),
        ("{pays_only", "{confirmations: 3, pays_only", 1),
        ("{pays_only", "{velocity: {window: 7d, count: 4}, pays_only", 1),
    ],
)
def test_lint_refuses_rules_that_need_a_clock(tmp_path, capsys, old, new, errors):
    file = tmp_path / "safe.yaml"
    file.write_text(FRIENDS.replace(old, new))
    assert run(["policy", "lint", str(file)]) == 0
    assert run(["policy", "lint", "--offline", "--json", str(file)]) == 3 * errors
    assert capsys.readouterr().out.count("which an air-gapped signer lacks") == errors


def announces(world, policy, ahead_ms=0):
    """Announce a change in a round trip whose bundle is dated this far ahead."""
    bundle = forged(world, unwrap(world.export()).bundle, made_at_ms=world.now.wall_ms + ahead_ms, letters=())
    answer = world.visit(wrap(BundleEnvelope(bundle)), policy=PolicyProposed(policy), older=True)
    world.hand_in(answer)
    world.run(ms=1_000)


def test_a_date_far_ahead_keeps_no_later_change_from_being_counted():
    world = SafeWorld(safe=SMALL).with_wallet()
    announces(world, SMALL.replace("10_000sat", "20_000sat"), 9_000 * DAY_MS)
    announces(world, LARGE)
    world.answer("node0", Answer(list(world.node("node0").policies.heard.heard)[-1], True))
    world.later(2 * DAY_MS)
    world.round_trip()
    assert pays(world)


def test_a_cooldown_does_not_run_while_no_owner_could_cancel():
    """A false date makes the change expire early at the other nodes, which then no longer show it."""
    world = SafeWorld(safe=SMALL.replace("nodes: [role0]", "cancel: [role0]")).with_wallet()
    announces(world, LARGE, -MAX_WAIT_MS - DAY_MS // 2)
    world.later(3 * DAY_MS)
    [hidden] = world.node("node0").policies.heard.heard.values()
    assert hidden.over
    bundle = forged(world, unwrap(world.export()).bundle, made_at_ms=hidden.waits_until_ms - DAY_MS)
    world.visit(wrap(BundleEnvelope(bundle)), older=True)
    own = world.keepers["node2"].visit.node.policies.own
    assert (bool(own.find(hidden.terms.id)), own.ages) == (True, {})


@pytest.mark.parametrize("restarts", ["never", "before the no", "after the no"])
def test_a_person_s_no_to_a_looser_policy_waits_for_the_next_visit(restarts):
    small = SMALL.replace("nodes: [role0]", "cancel: [auditor]")
    world = SafeWorld(safe=small, people={"first": ("auditor",)}).with_wallet()
    world.round_trip(policy=PolicyProposed(small.replace("10_000sat", "50_000sat")))
    world.run(ms=100)
    if restarts == "before the no":
        world.restart("coord")
        world.run(ms=100)
    [change] = world.node("node0").policies.heard.heard
    world.answer_change("first", change, False)
    world.run(ms=100)
    world.stop("first")
    if restarts == "after the no":
        world.restart("coord")
    world.later(8 * DAY_MS)
    world.round_trip()
    assert not pays(world)
