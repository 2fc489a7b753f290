"""The date that devices show for a change of members is the date at which it happens."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, NodeWorld

from assent.cli.member.screens import change_text
from assent.cli.policy.shown import change_shown
from cluster.admin.control.end_replies import Act, ChangeEnd
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.end_words import end_date, end_lines
from cluster.admin.members.member_ends import is_needed
from cluster.admin.members.member_verbs import members_at
from cluster.admin.members.member_views import members_shown
from cluster.admin.policy.policies import changes_shown
from cluster.protocol.members.carrying import members_for
from cluster.protocol.members.exchange import Offer, accept, is_countdown
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Answer, Countdown, Timing
from cluster.protocol.messages.changes.device_notes import Device
from cluster.signer.node.owner_commands import PolicyProposed

MINUTE_MS = 60_000


def started(*off: str) -> NodeWorld:
    """Return a 2-of-3 whose nodes `off` have not been heard since the others started."""
    world = NodeWorld(OPEN, people={"eva": ("treasurer",)})
    world.make_wallet()
    for name in off:
        world.stop(name)
    for name in set(world.node_names) - set(off) if off else ():
        world.restart(name)
    world.settle(11_000)
    return world


def shown(world: NodeWorld, seat: str) -> MemberChange:
    if seat in world.node_names:
        [change] = members_at(world.node(seat), world.watch.judges[seat], world.now).changes
        return change
    if seat != "coord":
        world.look_up(seat)
    [change] = members_shown(world.roster_store(seat), wall_ms=world.now.wall_ms).changes
    return change


def end_everywhere(world: NodeWorld, *nodes: str) -> ChangeEnd:
    """Return the end that the first node shows, after checking that all other devices agree."""
    first, *others = (shown(world, seat).end for seat in (*nodes, "coord", "eva"))
    for other in others:
        assert [(act.do, act.who) for act in other.acts] == [(act.do, act.who) for act in first.acts]
        assert other.sooner_if == first.sooner_if
        assert other.until_ms == pytest.approx(first.until_ms, abs=MINUTE_MS)
    return first


def happens_at(world: NodeWorld, change_id: bytes, until_ms: int) -> None:
    world.wait(until_ms - world.now.wall_ms - 2 * MINUTE_MS)
    assert not world.roster_store("node0").linked(change_id)
    assert shown(world, "node0").end.until_ms == pytest.approx(until_ms, abs=MINUTE_MS)
    world.wait(3 * MINUTE_MS)
    assert world.roster_store("node0").linked(change_id)


def replacing_eva(world: NodeWorld, *spares: str) -> bytes:
    edits = world.edits(world.newcomer("ida", "person", roles=("treasurer",)), spares=spares)
    change_id = world.propose_members("node0", edits)
    world.vote(change_id, "node1")
    return change_id


def test_a_spare_that_must_sign_gets_the_act_and_then_the_true_date() -> None:
    world = started("node2")
    world.stop("node1")
    edits = world.node_edits(
        "node0", world.new_node("next", replaces="node1"), spares=["node2"], node1=Exit.LOST
    )
    assert is_needed(world.roster_store("node0"), edits, [world.key("node2")])
    change_id = world.propose_members("node0", edits)
    world.wait(2 * DAY_MS + HOUR_MS)
    assert end_everywhere(world, "node0") == ChangeEnd(None, (Act("approve-unseen", "node2", 2 * DAY_MS),))
    assert (
        "no date yet\n  to do: approve on node2, and keep it on for its delay, which is 48h"
        in change_text(shown(world, "node0"))
    )

    world.restart("node2")
    world.settle(11_000)
    assert [act.do for act in end_everywhere(world, "node0", "node2").acts] == ["approve-and-run"]
    world.vote(change_id, "node2")
    world.wait(DAY_MS)
    world.stop("node2")
    world.settle(80_000)
    [act] = end_everywhere(world, "node0").acts
    assert (act.do, act.wait_ms) == ("switch-on-and-run", pytest.approx(DAY_MS, abs=MINUTE_MS))

    world.wait(3 * DAY_MS)  # none of this counts
    world.restart("node2")
    world.settle(11_000)
    end = end_everywhere(world, "node0", "node2")
    assert end.acts == (Act("keep-on", "node2"),)
    assert end.until_ms - world.now.wall_ms == pytest.approx(DAY_MS, abs=HOUR_MS)
    assert f"waits until {end_date(end.until_ms)}" in "\n".join(end_lines(end))
    happens_at(world, change_id, end.until_ms)


def test_an_accepted_spare_may_stay_off() -> None:
    world = started("node2")
    assert not is_needed(world.roster_store("node0"), world.edits(removed=["eva"]), [world.key("node2")])
    change_id = replacing_eva(world, "node2")
    end = end_everywhere(world, "node0", "node1")
    assert end.until_ms - world.now.wall_ms == pytest.approx(2 * DAY_MS, abs=MINUTE_MS)
    assert (end.acts, end.sooner_ms) == ((Act("keep-on", "node0"), Act("keep-on", "node1")), None)
    happens_at(world, change_id, end.until_ms)


@pytest.mark.parametrize("is_approved_there", [False, True])
def test_a_spare_that_was_heard_lately_gives_two_dates(is_approved_there: bool) -> None:
    world = started()
    world.stop("node2")
    world.wait(5 * DAY_MS)
    change_id = replacing_eva(world, "node2")
    end = end_everywhere(world, "node0", "node1")
    assert end.until_ms - world.now.wall_ms == pytest.approx(9 * DAY_MS, abs=MINUTE_MS)
    assert end.sooner_ms - world.now.wall_ms == pytest.approx(2 * DAY_MS, abs=MINUTE_MS)
    assert end.sooner_if == (Act("approve", "node2"),)
    assert f"waits until {end_date(end.until_ms)}" in change_text(shown(world, "node0"))
    if is_approved_there:
        world.restart("node2")
        world.settle(11_000)
        world.vote(change_id, "node2")
        world.stop("node2")
    happens_at(world, change_id, end.sooner_ms if is_approved_there else end.until_ms)


def test_a_node_that_is_switched_off_after_its_receipt_moves_the_date_at_once() -> None:
    world = started()
    change_id = replacing_eva(world)
    assert end_everywhere(world, "node0", "node2").until_ms - world.now.wall_ms < 2 * DAY_MS
    world.stop("node2")
    world.settle(80_000)
    end = end_everywhere(world, "node0", "node1")
    assert end.until_ms - world.now.wall_ms == pytest.approx(14 * DAY_MS, abs=3 * MINUTE_MS)
    happens_at(world, change_id, end.until_ms)


def test_a_node_that_hears_late_delays_the_end_by_as_much() -> None:
    world = started("node2")
    change_id = replacing_eva(world)
    world.wait(DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    end = end_everywhere(world, "node0", "node1", "node2")
    assert end.until_ms - world.now.wall_ms == pytest.approx(2 * DAY_MS, abs=MINUTE_MS)
    happens_at(world, change_id, end.until_ms)


def test_a_refusal_gives_the_long_date_and_names_the_refuser() -> None:
    world = started()
    change_id = replacing_eva(world)
    world.vote(change_id, "eva", yes=False)
    end = end_everywhere(world, "node0", "node2")
    assert end.sooner_if == (Act("approve", "eva"),)
    happens_at(world, change_id, end.until_ms)


def test_a_spare_is_told_when_to_fetch_its_share() -> None:
    world = started("node2")
    world.vote(world.propose_members("node0", world.node_edits("node0", spares=["node2"])), "node1")
    assert end_everywhere(world, "node0").acts[-1] == Act("receive", "node2")


def test_a_client_gets_the_date_at_which_a_change_reaches_its_wallet() -> None:
    world = NodeWorld(OPEN, t=3)
    world.make_wallet()
    change_id = replacing_eva(world)
    world.look_up("client")
    assert not members_shown(world.roster_store("client"), wall_ms=world.now.wall_ms).changes
    world.wait(2 * DAY_MS)
    assert world.roster_store("node0").linked(change_id)
    assert (
        shown(world, "client").end == shown(world, "node0").end == ChangeEnd(None, (Act("approve", "node2"),))
    )


def test_a_false_countdown_shortens_no_delay_and_only_nodes_give_one() -> None:
    world = started()
    change_id = replacing_eva(world)
    roster_store = world.roster_store("node0")
    lie = Countdown(99, change_id, world.now.wall_ms, 30 * DAY_MS, Answer.YES, False, Timing.CALENDAR)
    for liar in ("node2", "eva"):
        statement = roster_store.history.signatures.statement(lie, world.seats[liar].identity)
        accept(roster_store, Offer((), (statement,)), world.now.wall_ms, roster_store.apply)
    assert roster_store.countdowns(change_id)[world.key("node2")].body == lie
    assert world.key("eva") not in roster_store.countdowns(change_id)
    world.wait(2 * DAY_MS - HOUR_MS)
    assert not roster_store.linked(change_id)


def test_a_new_coordinator_exchanges_countdowns() -> None:
    world = started()
    replacing_eva(world)
    roster_store = world.roster_store("node0")
    assert sum(map(is_countdown, members_for(roster_store, ()).statements)) == 3


def own_changes(world: NodeWorld) -> list:
    return changes_shown(world.node("node0"), world.watch.judges["node0"].budget_time(world.now))


@pytest.mark.parametrize("has_spare", [True, False])
def test_a_policy_change_shows_the_date_of_its_own_node(has_spare: bool) -> None:
    world = started(*["node2"] * has_spare)
    world.restart("node0")
    world.settle(30_000)
    world.answer("node0", PolicyProposed(OPEN.replace("48h", "24h")))
    [change] = own_changes(world)
    assert change.end.acts == (Act("keep-on" if has_spare else "be-on", "node0"),)
    assert f"waits until {end_date(world.now.wall_ms + 2 * DAY_MS)}" in change_shown(change)
    world.wait(HOUR_MS)
    world.stop("node0")
    world.wait(DAY_MS)
    world.restart("node0")
    world.settle(30_000)
    until_ms = own_changes(world)[0].end.until_ms
    assert until_ms - change.end.until_ms == pytest.approx(DAY_MS * has_spare, abs=MINUTE_MS)
    world.wait(until_ms - world.now.wall_ms - 2 * MINUTE_MS)
    assert own_changes(world)
    world.wait(3 * MINUTE_MS)
    assert not own_changes(world)


def test_a_policy_change_that_lacks_a_consent_has_no_date() -> None:
    policy = OPEN.replace("{cooldown", "{people: {treasurer: 1}, cooldown")
    world = NodeWorld(policy, people={"eva": ("treasurer",)})
    world.make_wallet()
    world.answer("node0", PolicyProposed(policy.replace("48h", "24h")))
    end = own_changes(world)[0].end
    assert (end.until_ms, [act.do for act in end.acts]) == (None, ["consent", "run"])


def test_the_page_has_words_for_every_act() -> None:
    from cluster.admin.end_words import _WORDS

    texts = (Path(__file__).parents[4] / "phone/page/texts/en/members.mjs").read_text()
    assert all(f'"end.{act}":' in texts for act in _WORDS)


def test_an_air_gapped_spare_is_visited_once_and_only_after_the_delay() -> None:
    world = started()
    world.node("node2").notes.device = Device.AIR_GAPPED
    world.settle(11_000)
    world.stop("node1")
    world.stop("node2")
    world.restart("node0")
    successor = world.new_node("next", replaces="node1")
    world.propose_members("node0", world.node_edits("node0", successor, spares=["node2"], node1=Exit.LOST))
    world.wait(HOUR_MS)
    end = shown(world, "node0").end
    assert [(act.do, act.who) for act in end.acts if act.who != "node0"] == [("carry-then", "node2")]
    assert end.until_ms == pytest.approx(world.now.wall_ms + 47 * HOUR_MS, abs=MINUTE_MS)
    world.wait(2 * DAY_MS)
    assert shown(world, "node0").end == ChangeEnd(None, (Act("carry-now", "node2"),))


def test_the_one_visit_to_a_signer_that_was_heard_lately_ends_the_wait_as_shown() -> None:
    world = started()
    world.node("node2").notes.device = Device.AIR_GAPPED
    world.settle(11_000)
    world.stop("node1")
    world.stop("node2")
    successor = world.new_node("next", replaces="node1")
    edits = world.node_edits("node0", successor, spares=["node2"], node1=Exit.LOST)
    change_id = world.propose_members("node0", edits)
    world.wait(HOUR_MS)
    change = shown(world, "node0")
    assert change.end.until_ms == pytest.approx(world.now.wall_ms + 47 * HOUR_MS, abs=MINUTE_MS)
    assert change_text(change).count("waits until") == 1 and "14d" not in change_text(change)
    world.wait(2 * DAY_MS)
    assert shown(world, "node0").end == ChangeEnd(None, (Act("carry-now", "node2"),))
    assert "days" not in change_text(shown(world, "node0"))
    world.restart("node2")
    world.settle(11_000)
    world.vote(change_id, "node2")
    world.settle(11_000)
    assert world.node("node0").members.has_signed(change_id)
