"""A node that returns ends no wait and signs nothing unasked until it has caught up, whoever reaches it first."""

import pytest
from worlds.absences import drop, never_confirm
from worlds.changing import HEAD
from worlds.controlled import call
from worlds.policed import FRIENDS
from worlds.stops import DAY_MS, StopWorld

from assent._client.signing.events import NodeDelays
from assent._client.signing.verdicts import Verdicts
from assent.cli.status.status import _lines
from cluster.admin.control.requests import GetStatus
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Answer, Freeze
from cluster.signer.peers.catch_up import PATIENCE_MS
from policy.judging.tags import NODE_BEHIND

BOTH = ("coord", "second")
DELAYED = HEAD.replace("then: approve", "then: {wait: {delay: 1h, cancel: [guard]}}")


def behind(policy=FRIENDS):
    """Return a world in which node0 has restarted and is kept behind, and the payment needs it."""
    world = StopWorld(policy)
    never_confirm(world)
    world.restart("node0")
    world.settle()
    world.stop("node2")
    return world


def judgement(world, view):
    return world.node("node0").signing.tickets.whole[view.subject.request_id].judgement


def hear_the_liar_first(world, ms):
    """Let `coord` drop every freeze and statement, and hold back all that `second` sends for `ms`."""
    until_ms = world.now.monotonic_ms + ms

    def hook(sent):
        is_stop = sent.kind is Kind.BOARD or "FREEZE" in sent.kind.name
        if is_stop and sent.addressee == "coord":
            return []
        if sent.sender == "second":
            sent.delay_ms = max(sent.delay_ms, until_ms - world.now.monotonic_ms)
        return [sent]

    world.hook = hook


def claim_caught_up(world):
    """Make `coord` tell every node at once that it has everything."""
    world.coordinator._catch_up._has_read_all = lambda *_: True
    world.coordinator.signing.choice.gate._lacks = lambda *_: False


def test_a_request_waits_without_asking_and_goes_on_by_itself():
    world = behind()
    view = world.pay()
    world.settle(20_000)
    waiting = judgement(world, view)
    assert (waiting.decision, waiting.codes, waiting.asks_owner) == (Decision.WAIT, (NODE_BEHIND,), False)
    assert NODE_BEHIND in view.nodes[world.key("node0")].verdict.codes
    assert world.node("node0").catch_up.awaited == [world.key("coord")]
    assert not world.signers()
    drop(world)
    assert world.run(lambda: view.final is not None, ms=6_000)
    assert not world.node("node0").catch_up.awaited


def test_the_wait_starts_no_delay():
    world = behind()
    world.pay()
    world.settle()
    assert not any("wait" in record.kind for record in world.seats["node0"].disk)


def test_it_signs_what_its_owner_approves_too():
    world = behind()
    view = world.pay()
    world.settle()
    world.answer("node0", Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None, ms=2_000)
    assert world.is_behind("node0")


def test_its_owners_approval_does_not_replace_the_policy():
    world = behind(DELAYED)
    view = world.pay()
    world.settle()
    world.answer("node0", Answer(view.subject.request_id, True))
    world.wait(DAY_MS // 12)
    assert not world.signers()


def test_a_coordinator_holds_it_back_for_a_limited_time(monkeypatch):
    monkeypatch.setattr("cluster.signer.peers.catch_up.PATIENCE_MS", PATIENCE_MS // 20)
    world = behind()
    view = world.pay()
    assert world.run(lambda: view.final is not None, ms=PATIENCE_MS // 10)


@pytest.mark.parametrize("is_frozen", [True, False])
def test_a_liar_that_reaches_it_first_hides_no_freeze(is_frozen):
    world = StopWorld(coordinators=BOTH)
    for name in ("node0", "node1"):
        world.stop(name)
    hear_the_liar_first(world, 0)
    if is_frozen:
        world.answer("node2", Freeze(NO_WALLET, DAY_MS))
    world.settle()
    view = world.pay()
    hear_the_liar_first(world, 8_000)
    claim_caught_up(world)
    for name in ("node0", "node1"):
        world.restart(name)
    assert not world.run(world.signers, ms=7_000)
    assert world.run(lambda: view.final is not None, ms=20_000) != is_frozen


@pytest.mark.parametrize("is_rejected", [True, False])
def test_a_liar_that_reaches_it_first_ends_no_wait(is_rejected):
    world = StopWorld(DELAYED, coordinators=BOTH, people={"bob": ("guard",)})
    view = world.pay()
    world.settle(40_000)  # the client has then turned to the second coordinator too
    for name in ("node0", "node1"):
        world.stop(name)
    drop(world, lambda sent: sent.addressee == "coord" and sent.kind in {Kind.BOARD, Kind.PERSON_SAYS})
    if is_rejected:
        world.says("bob", view.subject.request_id, False)
    world.wait(DAY_MS // 12)
    hear_the_liar_first(world, 8_000)
    claim_caught_up(world)
    for name in ("node0", "node1"):
        world.restart(name)
    assert not world.run(world.signers, ms=7_000)
    world.wait(DAY_MS // 12)
    assert bool(world.signers()) != is_rejected


def test_an_approval_from_before_a_sleep_does_not_count():
    world = StopWorld()
    world.stop("node2")
    drop(world, lambda sent: sent.kind is Kind.ORDER)
    view = world.pay()
    world.settle(500)
    assert judgement(world, view).approves
    never_confirm(world)
    world.now = Now(world.now.wall_ms + 20_000, world.now.monotonic_ms, world.now.asleep_ms + 20_000)
    world.settle(20_000)
    assert not world.signers()


def test_a_suspended_coordinator_is_not_waited_for():
    world = StopWorld(coordinators=BOTH)
    never_confirm(world)
    world.restart("node0")
    world.settle(12_000)
    assert world.is_behind("node0")
    world.suspend("coord", "node0")
    assert world.run(lambda: not world.is_behind("node0"), ms=500)


@pytest.mark.parametrize("coordinators", [("coord",), BOTH])
def test_it_catches_up_within_a_few_round_trips(coordinators):
    world = StopWorld(coordinators=coordinators)
    world.stop("node0")
    stop = world.spread_stop()
    world.restart("node0")
    assert world.run(lambda: not world.is_behind("node0"), ms=200)
    assert world.node("node0").board.get(stop)


def test_the_payers_screen_and_the_nodes_status_say_why_it_waits():
    world = behind()
    view = world.pay()
    world.settle()
    verdicts = Verdicts(world.roster)
    assert NodeDelays("node0", (NODE_BEHIND,), view.subject.request_id) in verdicts.events(view)
    [waiting] = [verdict for verdict in verdicts.summary() if verdict.node == "node0"]
    assert "catch_up" in waiting.wait_kinds
    status = call(world, "node0", GetStatus())
    assert status.behind == ("coord",)
    assert any("behind" in line and "coord" in line for line in _lines(status))
