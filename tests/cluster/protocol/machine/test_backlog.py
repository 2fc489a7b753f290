# tier: all
"""A backlog is sent no faster than it is answered, and nothing urgent waits behind it. Time is simulated."""

from itertools import pairwise

import pytest
from worlds.backlog import SMALL_SATS, BacklogWorld
from worlds.policed import FRIENDS

from assent._client.signing.errors import outcome_error
from assent._client.signing.verdicts import Verdicts
from cluster.devices.client_views import SigningView
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.requests.request_store import Quota
from cluster.signer.node.owner_commands import Answer, Freeze

TREASURER = FRIENDS.replace("then: approve", "then: {ask: {people: {treasurer: 1}}}")


def pauses_s(times_ms):
    return [(later - earlier) / 1000 for earlier, later in pairwise(times_ms)]


def test_a_slow_node_gets_each_proposal_about_once_after_a_restart():
    world = BacklogWorld()
    world.fill(60)
    world.reads_ms["node2"] = 200
    world.restart_cluster()
    small = world.ask(SMALL_SATS)
    assert world.run(lambda: small.final, ms=1_500)  # the coordinator first hears the slow node's stops
    assert world.run(world.all_ask, ms=120_000)
    assert len(world.times(Kind.PROPOSE, to="node2")) <= 1.5 * 60


def test_a_restart_fills_no_slow_link_and_a_small_payment_passes():
    world = BacklogWorld()
    world.fill(120)
    world.slow_down()
    world.restart_cluster()
    world.run(ms=4_000)
    small = world.ask(SMALL_SATS)
    assert world.run(lambda: small.final, ms=10_000)
    world.run(ms=20_000)
    assert world.all_ask()
    assert len(world.times(Kind.PROPOSE)) <= 1.5 * 3 * 120
    assert world.longest_delay_ms < 3_000


def test_the_pause_doubles_up_to_a_minute_and_ends_at_a_reconnection():
    world = BacklogWorld()
    world.loses = lambda envelope: envelope.kind is Kind.PROPOSE
    world.ask()
    world.run(ms=200_000)
    pauses = pauses_s(world.times(Kind.PROPOSE, to="node0"))
    assert pauses == pytest.approx([3, 5, 9, 17, 33, 61, 61], abs=1)
    world.loses = lambda envelope: True
    world.run(ms=8_000)
    world.loses = lambda envelope: False
    assert world.run(world.all_ask, ms=6_000)


def test_a_rescue_keeps_its_pace_beside_unanswered_requests():
    world = BacklogWorld()
    world.loses = lambda envelope: envelope.kind is Kind.PROPOSE
    for _ in range(60):
        world.ask()
    began_ms, rescue = world.now.monotonic_ms, world.ask(note="rescue")
    world.run(ms=40_000)
    for kind, addressee in ((Kind.PROPOSE, "node0"), (Kind.STATUS_QUERY, "coord")):
        times = world.times(kind, to=addressee, about=rescue)
        assert max(pauses_s([began_ms, *times, world.now.monotonic_ms])) <= 4


def test_one_clients_unanswered_requests_hold_up_neither_another_client_nor_its_own_later_ones():
    world = BacklogWorld()
    ignored = {world.ask().subject.request_id for _ in range(100)}
    world.loses = lambda sent: sent.kind is Kind.PROPOSE and header_of(sent.letter).request_id in ignored
    world.run(ms=100)
    assert len(world.times(Kind.PROPOSE, to="node0")) == 16
    other = world.ask(SMALL_SATS, by="desk")
    assert world.run(lambda: other.final, ms=2_500)
    world.run(ms=45_000)
    own = world.ask(SMALL_SATS)
    assert world.run(lambda: own.final, ms=100)


def test_a_node_learns_of_a_payment_that_was_signed_while_its_proposal_was_queued():
    world = BacklogWorld()
    world.reads_ms["node2"] = 50
    views = [world.ask(SMALL_SATS) for _ in range(30)]
    world.run(ms=15_000)
    assert all(world.node("node2").signing.tickets.trace(view.subject.request_id).final for view in views)


def test_an_approval_that_was_lost_in_an_outage_is_asked_for_again():
    world = BacklogWorld()
    [view] = world.fill(1)
    world.loses = lambda envelope: "node0" in (envelope.sender, envelope.addressee)
    for node in ("node0", "node1"):
        world.answer(node, Answer(view.subject.request_id, True))
    world.run(ms=30_000)
    world.loses = lambda envelope: False
    assert world.run(lambda: view.final, ms=6_000)


def test_a_freeze_passes_the_refusals_that_it_causes():
    world = BacklogWorld()
    views = world.fill(120)
    world.slow_down()
    world.answer("node0", Freeze(world.wallet.wallet_id, 3_600_000))
    assert world.run(
        lambda: not any(world.node(name).signing.tickets.live() for name in world.node_names), ms=2_500
    )
    assert world.run(lambda: all(view.state == "refused" for view in views), ms=30_000)


def test_an_owners_refusal_is_shown_before_the_votes_of_a_backlog():
    world = BacklogWorld()
    views = world.fill(110)
    world.restart_cluster()
    assert world.run(world.all_ask)
    world.run(ms=3_000)
    assert len(world.times(Kind.ACTIVITY, to="node1")) < 100
    request_id = views[0].subject.request_id
    world.answer("node0", Answer(request_id, False))
    votes = world.node("node1").ticket(request_id).votes
    assert world.run(lambda: Decision.REFUSE in [v.decision for v in votes.verdicts(0).values()], ms=600)
    assert world.run(lambda: all(t.votes.has_verdicts for t in world.node("node1").signing.tickets.live()))


@pytest.mark.parametrize("coordinators", [("coord",), ("coord", "spare")])
def test_a_client_asks_about_all_its_requests_in_turn_and_five_a_second_at_most(coordinators):
    world = BacklogWorld(coordinators=coordinators)
    views = world.fill(60)
    world.run(ms=30_000)
    world.log.clear()
    world.run(ms=70_000)
    asked = [sent for _, sent in world.log if sent.sender == "client"]
    assert len(asked) <= 5 * 70 and not world.times(Kind.REQUEST)
    assert {header_of(sent.letter).request_id for sent in asked} >= {
        view.subject.request_id for view in views
    }


@pytest.mark.parametrize(("state", "kind"), [("unsent", Kind.REQUEST), ("asked-before", Kind.STATUS_QUERY)])
def test_a_restarted_client_resumes_its_requests_as_fast_as_they_are_answered(state, kind):
    world = BacklogWorld()
    views = {view.subject.request_id: SigningView(view.asked, state) for view in world.fill(60)}
    world.restart("client")
    world.client.signing.update(views)
    assert world.run(lambda: world.times(kind, by="client"))
    assert len(world.times(kind, by="client")) <= 17
    assert world.run(lambda: all(view.state == "asking" for view in views.values()), ms=500)
    assert len(world.times(kind, by="client")) <= 61


def test_a_stream_of_new_requests_does_not_stop_the_repeat_of_a_lost_one():
    world = BacklogWorld()
    world.loses = lambda envelope: envelope.kind is Kind.REQUEST
    lost = world.ask(SMALL_SATS)
    world.loses = lambda envelope: False
    for _ in range(16):
        world.ask()
        world.run(ms=50)
        world.advance(400)
    assert lost.final


def test_an_approvers_approvals_cost_a_few_messages_each_and_do_not_hold_up_her_rejection():
    world = BacklogWorld(TREASURER, people={"ann": ("treasurer",)})
    *approved, rejected = world.fill(30)
    world.loses = lambda envelope: envelope.kind is Kind.PERSON_RELAY
    for view in (*approved, rejected):
        world.says("ann", view.subject.request_id, view is not rejected)
    assert len(world.times(Kind.PERSON_SAYS)) == 29
    assert world.run(lambda: rejected.state == "refused", ms=2_000)
    world.run(ms=60_000)
    for kind, addressee in ((Kind.PERSON_SAYS, "coord"), (Kind.PERSON_RELAY, "node0")):
        assert len(world.times(kind, to=addressee, about=approved[0])) <= 7


@pytest.mark.parametrize("false_rescues", [0, 34])
def test_a_rejection_reaches_a_signer_ahead_of_any_order_after_a_restart(false_rescues):
    delay = FRIENDS.replace("then: approve", "then: {wait: {delay: 1h, cancel: [treasurer]}}")
    world = BacklogWorld(delay, people={"ann": ("treasurer",)})
    others = [world.ask(note="rescue") for _ in range(false_rescues)]
    view = world.ask()
    others += [world.request(world.wallet, view.subject.psbt), *(world.ask(note="rescue") for _ in range(8))]
    world.run(ms=1_000)
    world.loses = lambda envelope: envelope.kind is Kind.BOARD and envelope.addressee in world.node_names
    world.says("ann", view.subject.request_id, False)
    world.run(ms=1_000)
    world.stop("coord")
    world.stop("ann")
    world.advance(2 * 3_600_000)
    world.run(ms=1_000)
    world.loses = lambda envelope: False
    world.round_trip_ms = 400
    world.restart("coord")
    world.run(ms=12_000)
    assert view.state == "refused" and not any(other.final for other in others)


@pytest.mark.parametrize("is_twin", [False, True])
def test_a_repeated_order_does_not_pass_a_rejection_that_was_lost_with_the_first(is_twin):
    world = BacklogWorld(TREASURER, people={"ann": ("treasurer",)})
    [view] = world.fill(1)
    rejected = world.request(world.wallet, view.subject.psbt) if is_twin else view
    world.run(ms=1_000)
    world.loses = lambda envelope: envelope.kind is Kind.ORDER
    world.says("ann", view.subject.request_id, True)
    assert world.run(lambda: world.times(Kind.ORDER))
    back_at_ms = world.now.monotonic_ms + 2_000
    world.loses = lambda sent: sent.addressee in world.node_names and world.now.monotonic_ms < back_at_ms
    world.advance(1_500)
    world.says("ann", rejected.subject.request_id, False)
    world.run(ms=10_000)
    assert rejected.state == "refused" and not world.times(Kind.PARTIAL_SIGNATURES)


def test_a_client_at_its_quota_is_advised_to_let_a_node_ask_for_the_rescue():
    world = BacklogWorld()
    world.coordinator.signing.jobs.quota = Quota(open=1)
    world.ask()
    rescue, verdicts = world.ask(note="rescue"), Verdicts(world.roster)
    world.run(ms=100)
    assert "assent rescue --node --listen" in verdicts.events(rescue)[0].describe()
    assert "assent rescue --node --listen" in str(outcome_error(rescue, verdicts, "", heard=True))


def test_the_newest_request_passes_a_burst_and_a_withdrawal_ends_a_queued_one():
    world = BacklogWorld()
    world.round_trip_ms = 2_000
    withdrawn = [world.ask() for _ in range(80)][50]
    small = world.ask(SMALL_SATS)
    closed = [withdrawn.subject.request_id]
    world.perform(
        "client", world.client.close_requests(world.wallet.wallet_id, closed, world.now, world.entropy())
    )
    assert world.run(lambda: small.final, ms=9_000)
    world.run(ms=6_000)
    assert world.node("node0").ticket(closed[0]).closed


def test_a_reconnection_leaves_a_large_message_the_time_to_arrive():
    backoff = Backoff()
    backoff.sent(0, 480_000)
    backoff.reset()
    assert not backoff.is_due(9_600) and backoff.is_due(12_000)


def test_a_node_gets_no_votes_on_a_backlog_that_it_has_yet_to_judge():
    world = BacklogWorld()
    world.fill(40)
    world.loses = lambda envelope: envelope.kind is Kind.PROPOSE
    world.restart("coord")
    world.run(ms=10_000)
    assert world.times(Kind.PROPOSE) and not world.times(Kind.ACTIVITY)
