"""What the screens of the three tiers say when a budget sends a payment to the signer."""

import re

import pytest
from worlds.controlled import call
from worlds.lived_in import LISTED, LivedInWorld
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import NodeWorld

from assent._client.payments.planning.needs import DraftJudged
from assent._client.signing.events import ActsAwaited, BudgetsUsedUp, NumberNeeded, SignersAwaited
from assent.cli.request_rows import request_rows
from cluster.admin.control.requests import GetStatus
from cluster.admin.node_handler import NodeHandler
from cluster.admin.policy.limit_verbs import GetLimits
from cluster.protocol.requests.still_needed import BudgetsUsed
from policy.budget.used_up import UsedUp

SMALL, LARGER, LARGEST = 120_000, 9_000_000, 3_000_000_000


@pytest.fixture
def world():
    return LivedInWorld("tiers")


def events_of(world, view, kind):
    return [event for event in world.pay_screen(view)[1] if isinstance(event, kind)]


def pays(world, sats, *approving, confirms_date=True):
    view = world.send_draft(world.draft(sats))
    for name in approving:
        world.approve(view, name, confirms_date=confirms_date)
    return world.is_signed(view)


def refills_in(world, name):
    node = world.at(name)
    handler = NodeHandler(node, b"", node.judge.inner)
    shown, _ = handler.handle(GetLimits("savings").to_json(), world.now, world.entropy())
    limits = (limit for tier in shown.tiers for limit in tier.limits)
    return {usage.more_in_ms for limit in limits for usage in limit.usage}


def test_a_restored_device_says_that_its_day_waits_for_the_date_and_promises_nothing(world):
    world.restore("home")
    world.pass_time(25 * HOUR_MS)  # its peer's word dates nothing
    assert call(world, "home", GetStatus()).budgets_await_date
    assert refills_in(world, "home") == {None}
    view = world.send_draft(world.draft(SMALL))
    undated = BudgetsUsed(("home",), UsedUp(is_restored=True, after_date_ms=DAY_MS))
    assert events_of(world, view, BudgetsUsedUp) == [BudgetsUsedUp(undated)]
    assert world.approval_screen(view, "phone").approvals.still.budgets == (undated,)
    assert events_of(world, view, SignersAwaited)[0].nodes == ("spare",)


def test_the_tap_that_first_confirms_the_date_begins_the_day_and_does_not_promise_to_pay(world):
    world.restore("phone")
    world.pass_time(25 * HOUR_MS)
    view = world.send_draft(world.draft(SMALL))
    shown = world.approval_screen(view, "phone")
    assert shown.awaited_nodes == ["spare"]
    assert shown.asked_because[0] == {"why": "restored", "window_ms": DAY_MS, "after_date_ms": DAY_MS}
    assert world.draft_screen(world.draft(SMALL), "phone").used_up.until_ms == 0
    world.approve(view, "phone")
    assert not world.is_signed(view)


def test_small_payments_work_again_at_the_time_that_every_screen_gave(world):
    world.restore("phone")
    world.confirm_date("phone")
    ends_ms = world.now.wall_ms + DAY_MS
    assert not call(world, "phone", GetStatus()).budgets_await_date
    world.pass_time(23 * HOUR_MS)
    psbt = world.draft(SMALL)
    needs = world.draft_screen(psbt, "phone")
    assert (needs.required, needs.used_up) == (["spare"], UsedUp(is_restored=True, until_ms=ends_ms))
    view = world.send_draft(psbt)
    [event] = events_of(world, view, BudgetsUsedUp)
    assert (event.used.names, event.used.why.until_ms // 1000) == (("phone",), -(-ends_ms // 1000))
    assert f"  {event.describe()}" in [
        row for row, _ in request_rows(world.approval_screen(view, "phone"), ())
    ]
    world.approve(view, "phone")
    assert not world.is_signed(view)
    world.pass_time(HOUR_MS)
    assert pays(world, SMALL, "phone")


@pytest.mark.parametrize("name", ["phone", "home"])
def test_no_screen_names_the_signer_if_the_approval_confirms_the_date_and_pays(world, name):
    world.restore(name)
    world.confirm_date(name)
    world.pass_time(25 * HOUR_MS, asleep=[name])
    psbt = world.draft(SMALL)
    assert world.draft_screen(psbt, name).required == []
    view = world.send_draft(psbt)
    assert world.at(name).ticket(view.subject.request_id).judgement.conditions.roles == ("spare",)
    verdicts, events = world.pay_screen(view)
    assert not [event for event in events if isinstance(event, SignersAwaited | BudgetsUsedUp)]
    for screen in (world.approval_screen(view, "home"), world.approval_screen(view, "phone")):
        assert screen.awaited_nodes is None
        assert screen.approvals.still == verdicts.still_needed(view)
        assert [act.kind for act in screen.approvals.still.acts] == ["owner"]
    world.approve(view, "phone")
    world.approve(view, "home")
    assert world.is_signed(view)


def test_the_first_verdict_of_a_phone_that_was_just_opened_names_no_signer(world):
    world.restore("phone")
    world.confirm_date("phone")
    world.switch_off("phone")
    world.wait(25 * HOUR_MS)
    view = world.send_draft(world.draft(SMALL))
    world.restart("phone")
    assert not world.run(lambda: bool(events_of(world, view, SignersAwaited)), ms=5_000)
    assert view.nodes[world.key("phone")].verdict is not None


def test_a_phone_that_no_peer_answers_expects_no_date(world):
    world.restore("phone")
    world.confirm_date("phone")
    world.switch_off("home")
    world.pass_time(25 * HOUR_MS)
    view = world.send_draft(world.draft(SMALL))
    world.settle(45_000)
    assert events_of(world, view, SignersAwaited)[0].nodes == ("spare",)
    assert world.approval_screen(view, "phone").awaited_nodes == ["spare"]


def test_a_payment_that_has_waited_until_its_budget_is_free_no_longer_names_the_signer(world):
    world.restore("home")
    world.confirm_date("home")
    view = world.send_draft(world.draft(SMALL))
    assert events_of(world, view, SignersAwaited)
    world.pass_time(25 * HOUR_MS)
    assert not events_of(world, view, SignersAwaited)
    assert world.approval_screen(view, "home").awaited_nodes is None


def test_spends_signed_before_the_date_was_confirmed_keep_their_age_in_the_forecast(world):
    world.pass_time(25 * HOUR_MS)
    for _ in range(2):
        assert pays(world, LARGER, "home", "phone", confirms_date=False)
    assert world.draft_screen(world.draft(LARGER), "phone").required == ["spare"]
    assert not pays(world, LARGER, "home", "phone")


def test_the_phone_names_the_device_whose_budget_is_used_up_although_its_own_is_not(world):
    world.switch_on("spare")
    world.switch_off("phone")
    for _ in range(2):
        assert pays(world, LARGER, "home", "spare")
    world.switch_off("spare")
    world.switch_on("phone")
    psbt = world.draft(LARGER)
    assert world.draft_screen(psbt, "phone").beyond_budget == ["spare"]
    still = world.approval_screen(world.send_draft(psbt), "phone").approvals.still
    assert still.budgets == (BudgetsUsed(("home",), UsedUp()),)


def test_after_a_payment_with_the_signer_the_screens_and_the_budgets_agree_that_a_larger_one_needs_none(
    world,
):
    world.switch_on("spare")
    assert pays(world, LARGEST, "home", "spare")
    world.switch_off("spare")
    view = world.send_draft(world.draft(1_000_000))
    shown = world.approval_screen(view, "phone")
    assert (shown.approvals.still.names("connect", "answer"), shown.approvals.still.budgets) == ([], ())
    world.approve(view, "home")
    world.approve(view, "phone")
    assert world.is_signed(view)


def test_a_payment_that_is_too_large_for_a_tier_blames_no_budget(world):
    world.restore("home")
    psbt = world.draft(LARGEST)
    assert world.draft_screen(psbt, "home").used_up is None
    assert not events_of(world, world.send_draft(psbt), BudgetsUsedUp)


def test_pay_shows_the_number_although_the_others_could_sign_without_the_owner_who_is_asked_for_it():
    world = LivedInWorld("couple")
    world.restore("ann")
    world.switch_on("spare")
    view = world.send_draft(world.draft(SMALL))
    world.settle(15_000)
    world.suspend_alone("ann", "bob", "spare")
    world.approve(view, "bob")
    world.switch_off("spare")
    verdicts, _ = world.pay_screen(view)
    assert world.approval_screen(view, "ann").number
    assert not verdicts.still_needed(view).names("owner")
    assert events_of(world, view, NumberNeeded)


def test_a_draft_has_the_tier_and_its_signers(world):
    drafts = [world.draft_screen(world.draft(sats), "home") for sats in (SMALL, LARGER, LARGEST)]
    assert [(needs.tier, needs.asks_owner, needs.required, needs.or_after_ms) for needs in drafts] == [
        ("small", False, [], 0),
        ("larger", True, [], 0),
        ("largest", True, ["spare"], 3 * DAY_MS),
    ]
    assert DraftJudged(drafts[2]).describe().splitlines() == [
        "needs the approval of 2 of: home, phone, spare",
        "  on home it is in the tier `largest`, which asks the owner",
        "  home signs only with spare, or else after 3d",
        "  those are the rules of home; the other nodes follow their own, and may sign without it",
    ]
    assert [needs.is_only_own for needs in drafts] == [False, False, True]


def test_a_draft_does_not_promise_the_treasurers_whom_only_its_own_node_asks():
    class Unlisted(LivedInWorld):
        """Only the first node has removed the payee from its list."""

        def adopt(self, name, policy):
            (NodeWorld if name == self.node_names[0] else LivedInWorld).adopt(self, name, policy)

    world = Unlisted("company")
    world.switch_on(*world.seat_of)
    first, psbt = world.node_names[0], world.draft(100_000, LISTED)
    needs = world.draft_screen(psbt, first)
    assert (needs.people_needed, needs.is_only_own) == (2, True)
    shown = DraftJudged(needs).describe()
    assert f"{first} signs only with the approval of 2 of" in shown and "may sign without it" in shown
    assert "must approve" not in shown
    assert world.is_signed(world.send_draft(psbt))


def test_a_waiting_payment_names_the_signer_once_other_payments_have_used_its_budget(world):
    view = world.send_draft(world.draft(LARGER + 1))
    verdicts, _ = world.pay_screen(view)
    for _ in range(2):
        assert pays(world, LARGER, "home", "phone")
    world.settle()
    events = verdicts.events(view)
    assert [event.nodes for event in events if isinstance(event, SignersAwaited)] == [("spare",)]
    assert any("spare" in event.acts for event in events if isinstance(event, ActsAwaited))
    for name in ("home", "phone"):
        still = world.approval_screen(view, name).approvals.still
        assert (still.names("answer"), still.budgets) == (["spare"], verdicts.still_needed(view).budgets)


def test_pay_says_again_who_is_needed_when_that_is_as_it_was_before(world):
    view = world.send_draft(world.draft(LARGER))
    verdicts, events = world.pay_screen(view)
    [first] = [event for event in events if isinstance(event, ActsAwaited)]
    world.switch_off("phone")
    assert any(isinstance(event, ActsAwaited) for event in verdicts.events(view))
    world.switch_on("phone")
    assert first in verdicts.events(view)
    assert not verdicts.events(view)


def test_a_delayed_payment_is_still_signed_if_its_budget_was_used_up_only_for_a_while():
    tiers = """tiers:
  - {name: small, when: {pays_only: anyone, sent_up_to: 200_000sat}, then: approve}
  - {name: slow, when: {pays_only: anyone, velocity: {window: 24h, count: 2}}, then: {wait: {delay: 2d}}}
  - {name: beyond, when: {pays_only: anyone}, then: ask}
"""

    class Delaying(LivedInWorld):
        def adopt(self, name, policy):
            super().adopt(name, re.sub(r"(?m)^tiers:\n(  .*\n)+", tiers, policy))

    world = Delaying("solo")
    view = world.send_draft(world.draft(LARGER))
    assert world.at("home").ticket(view.subject.request_id).judgement.wait_until_ms
    assert pays(world, SMALL, "phone")
    world.settle()
    assert world.at("home").ticket(view.subject.request_id).judgement.wait_until_ms
    world.wait(2 * DAY_MS + HOUR_MS)
    assert world.at("home").ticket(view.subject.request_id).judgement.approves
