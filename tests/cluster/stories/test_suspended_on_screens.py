"""Screens ask nobody whose approval does not count."""

import pytest
from worlds.controlled import shown
from worlds.lived_in import LivedInWorld
from worlds.members import DAY_MS
from worlds.started import RESCUE

from assent._client.signing.events import SignersAwaited
from cluster.admin.policy.policies import changes_shown
from cluster.protocol.requests.still_needed import Act
from taproot import Network, address_to_script

SATS = 50_000_000


@pytest.fixture
def company():
    return LivedInWorld("company")


def stills(world, view):
    verdicts, _ = world.pay_screen(view)
    at_node, at_approver = world.approval_screen(view, "home").approvals, world.approver_screen(view, "tara")
    return {verdicts.still_needed(view).acts, at_node.still.acts, at_approver.still.acts}


def test_a_suspended_treasurer_is_neither_asked_nor_counted(company):
    view = company.send_draft(company.draft(SATS))
    company.approve(view, "theo")
    company.suspend_everywhere("theo")
    assert company.draft_screen(company.draft(SATS), "home").people == ["tara", "tess"]
    assert stills(company, view) == {(Act("approve", 2, ("tara", "tess"), "treasurer", 0, 2),)}
    for approvals in (company.approval_screen(view, "home").approvals, company.approver_screen(view, "tara")):
        assert approvals.suspended == ["theo"]
        assert "theo" not in (*approvals.approved, *approvals.missing, *approvals.lapsed)


def test_a_payments_answers_lose_the_approval_of_a_suspended_treasurer(company):
    view = company.send_draft(company.draft(SATS))
    company.approve(view, "theo")
    assert [reply.node for reply in company.pay_screen(view)[0].replies()] == ["theo"]
    company.suspend_everywhere("theo")
    company.approve(view, "tara")
    assert [reply.node for reply in company.pay_screen(view)[0].replies()] == ["tara"]


def test_one_node_that_suspends_all_others_hides_nobodys_approval(company):
    thief, *others = company.running
    view = company.send_draft(company.draft(SATS))
    company.approve(view, "theo")
    for name in (*others, "theo"):
        company.suspend(name, thief)
    company.settle()
    for screen in (company.approval_screen(view, others[0]).approvals, company.approver_screen(view, "tara")):
        assert (screen.suspended, screen.approved) == ([], ["theo"])


def test_the_draft_of_a_rescue_names_the_rescues_approvers_and_no_tier(company):
    needs = company.draft_screen(company.draft(SATS, address_to_script(RESCUE, Network.REGTEST)), "home")
    assert (needs.tier, needs.people_needed, needs.people) == ("", 1, ["tara", "tess", "theo"])


def test_a_treasurer_whom_enough_nodes_count_is_still_asked(company):
    company.suspend("theo", "home")
    view = company.send_draft(company.draft(SATS))
    assert stills(company, view) == {(Act("approve", 2, ("tara", "tess", "theo"), "treasurer", 0, 2),)}


def test_too_few_treasurers_are_put_down_to_the_suspensions(company):
    company.suspend_everywhere("theo")
    company.suspend_everywhere("tess")
    view = company.send_draft(company.draft(SATS))
    assert stills(company, view) == {(Act("approve", 2, ("tara",), "treasurer", 0, 2, has_suspended=True),)}


def test_the_owner_of_a_suspended_node_is_not_asked():
    world = LivedInWorld("solo")
    world.suspend_everywhere("phone")
    psbt = world.draft(SATS)
    assert world.draft_screen(psbt, "home").others == ["spare"]
    view = world.send_draft(psbt)
    assert world.pay_screen(view)[0].still_needed(view).names("owner", "connect") == ["home", "spare"]
    world.suspend_everywhere("spare")
    assert world.pay_screen(view)[0].still_needed(view).acts == (Act("suspended", 1, ("phone", "spare")),)


def test_only_time_replaces_a_suspended_signer():
    world = LivedInWorld("tiers")
    world.suspend_everywhere("spare")
    psbt = world.draft(SATS)
    needs = world.draft_screen(psbt, "home")
    assert (needs.required, needs.suspended, needs.or_after_ms) == ([], ["spare"], 3 * DAY_MS)
    view = world.send_draft(psbt)
    verdicts, events = world.pay_screen(view)
    still = verdicts.still_needed(view)
    assert still.acts == (Act("owner", 2, ("home", "phone")),)
    assert still.delay_ends_ms == pytest.approx(world.now.wall_ms + 3 * DAY_MS, abs=60_000)
    assert not any(isinstance(event, SignersAwaited) for event in events)
    assert world.approval_screen(view, "phone").awaited_nodes is None


def test_a_change_of_policy_does_not_list_a_suspended_treasurers_consent(company):
    company.propose_policy("home", company.policies["home"].replace("cooldown: 48h", "cooldown: 24h"))
    company.settle()
    node = company.at("home")
    [pending] = node.policies.own.pending.values()
    company.answer_change("theo", pending.terms.id, True)
    company.settle()
    company.suspend_everywhere("theo")
    [change] = changes_shown(node, node.judge.budget_time(company.now))
    assert (change.consents, change.suspended) == (["home"], ["theo"])
    assert change.missing_consents == ["0 of 2 people of role treasurer, without the suspended theo"]


def test_a_change_of_members_asks_no_suspended_node_and_counts_no_suspended_treasurer(company):
    proposal = company.propose_members(
        "home", company.edits(company.newcomer("dora", "person", roles=("treasurer",)))
    )
    company.vote(proposal, "theo")
    company.suspend_everywhere("theo")
    company.suspend_everywhere("audit")
    [change] = shown(company, "home").changes
    assert change.approved == ("home",)
    assert {act.who for act in change.end.acts} == {"branch", "office"}
    assert "audit" not in " ".join(change.waits_for)
