"""A request that waits outlasts the hours in which the policy signs nothing, and gains nothing by that."""

from __future__ import annotations

import pytest
from worlds.office import Office, at
from worlds.policed import FRIENDS

from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.signing import RoleCount
from cluster.protocol.records.signer.shadows import ShadowDifference
from cluster.protocol.records.table import read
from cluster.signer.judge.shadow import SetShadow

ASKS = "{ask: {people: {treasurer: 1}}}"
NIGHT = "deny: [{name: night, when: {hours: 19:00-07:00}}]\n"


def policy(then, more=NIGHT, when=""):
    return FRIENDS.replace("approve", then).replace("own]", f"own]{when}") + more + "zone: Europe/Berlin\n"


@pytest.mark.parametrize("restarts", [False, True])
def test_an_enterprise_payment_waits_over_the_weekend_and_its_delay_runs_in_working_hours(restarts):
    office = Office().pays("fri 18:50")
    assert not office.is_signed_by("fri 20:51", "sun 12:00")
    for name in office.node_names if restarts else ():
        office.restart(name)
    assert not office.is_signed_by("sun 12:05")
    office.reply("ann", "ben")
    assert (office.verdict.decision, office.verdict.report.delay_ends_s * 1000) == (
        Decision.WAIT,
        at("mon 9:00"),
    )
    assert not office.is_signed_by("mon 6:59", "mon 7:00", "mon 8:59")
    assert office.is_signed_by("mon 9:01")


def test_approvals_that_lapse_over_the_weekend_are_given_again():
    office = Office().pays("fri 18:00")
    office.reply("ann", "ben")
    assert not office.is_signed_by("fri 20:01", "mon 7:00", "mon 9:01")
    assert office.verdict.report.tallies == (RoleCount("treasurer", 0, 2),)
    office.reply("ann", "ben")
    assert office.is_signed_by()


def test_it_can_be_cancelled_at_night():
    office = Office().pays("wed 18:00")
    office.reply("ann", "ben")
    assert not office.is_signed_by("wed 20:01")
    office.reply("sue", yes=False)
    assert "policy-wait-cancelled" in office.verdict.codes
    assert not office.is_signed_by("thu 7:00", "thu 9:01")


def test_a_request_that_would_expire_first_is_refused():
    office = Office().pays("fri 18:00", days=2)
    assert not office.is_signed_by("fri 20:01")
    assert office.verdict.codes == ("policy-deny",)


def test_a_new_request_is_refused_at_night():
    assert Office(policy(ASKS)).pays("wed 19:00").verdict.codes == ("policy-deny",)


@pytest.mark.parametrize(
    "text",
    [policy(ASKS), policy(ASKS, "", ", hours: 07:00-19:00")],
    ids=["deny rule", "tier"],
)
def test_an_approval_at_night_is_signed_in_the_morning(text):
    office = Office(text).pays("wed 18:00")
    assert not office.is_signed_by("wed 23:00")
    office.reply("ann")
    assert not office.is_signed_by("thu 6:59")
    assert office.is_signed_by("thu 7:00")


@pytest.mark.parametrize(
    "then",
    [
        "{ask: {people: {treasurer: 1}}, wait: {delay: 13h}}",
        "{ask: {people: {treasurer: 1}}, wait: {delay: 2h, expires: 6h}}",
        ASKS + "\n    quorum: {roles: [security], or_after: 12h}",
    ],
    ids=["long delay", "expiry", "or_after"],
)
def test_the_night_neither_shortens_a_wait_nor_extends_an_expiry(then):
    office = Office(policy(then)).pays("wed 18:01")
    assert not office.is_signed_by("wed 23:00")
    office.reply("ann")
    assert office.verdict.decision is Decision.REFUSE
    assert not office.is_signed_by("thu 7:02", "thu 9:01")


def test_nodes_that_were_off_at_night_count_the_delay_from_the_morning_too():
    office = Office().pays("wed 18:58")
    assert office.verdict.report.delay_ends_s * 1000 == at("thu 9:00")
    office.reply("ann", "ben")
    for name in office.node_names:
        office.stop(name)
    assert not office.is_signed_by("thu 7:00")
    for name in office.node_names:
        office.restart(name)
    assert not office.is_signed_by("thu 7:01", "thu 7:02", "thu 8:59")
    assert office.is_signed_by("thu 9:01")


@pytest.mark.parametrize(
    ("closed", "delay", "ends"), [("00:00-06:00", "24h", "thu 11:31"), ("12:00-13:00", "2h", "wed 13:31")]
)
def test_a_delay_that_ends_within_the_hours_keeps_its_end(closed, delay, ends):
    text = policy(f"{{wait: {{delay: {delay}}}}}", NIGHT.replace("19:00-07:00", closed))
    assert Office(text).pays("wed 11:30").is_signed_by(ends)


def test_no_request_is_kept_open_until_a_rule_freezes_the_wallet():
    rules = NIGHT.replace("]", ", {name: alarm, when: {hours: 00:00-05:00}, then: freeze}]")
    office = Office(policy("{wait: {delay: 2h}}", rules)).pays("wed 18:00")
    assert not office.is_signed_by("wed 20:01", "thu 1:00")
    assert office.verdict.decision is Decision.REFUSE
    assert not any(office.node(name).judge.frozen(office.wallet.wallet_id) for name in office.node_names)


def test_the_tier_of_the_morning_carries_no_long_delay_through_the_night():
    slow = "  - {name: slow, when: {pays_only: [friends, own]}, then: {wait: {delay: 12h}}}\n"
    office = Office(policy(ASKS, slow + NIGHT, ", hours: 07:00-08:00")).pays("wed 18:58")
    assert not office.is_signed_by("thu 6:59")
    assert office.verdict.decision is Decision.REFUSE


def test_an_equal_draft_policy_agrees_all_night():
    office = Office(text := policy("{wait: {delay: 2h}}"))
    office.answer("treasury", SetShadow(text, "", office.wallet.wallet_id))
    assert office.pays("wed 18:00").is_signed_by("wed 20:01", "thu 7:00", "thu 9:01")
    assert not any(isinstance(read(record), ShadowDifference) for record in office.seats["treasury"].disk)


def test_a_delay_that_ran_in_working_hours_is_not_repeated():
    office = Office().pays("wed 10:00")
    assert not office.is_signed_by("wed 12:01", "wed 22:00")
    office.reply("ann", "ben")
    assert not office.is_signed_by("thu 6:59")
    assert office.is_signed_by("thu 7:00")


@pytest.mark.parametrize("time", ["wed 21:30", "wed 22:30"], ids=["in its tier", "when no tier matches"])
def test_a_rejection_stands_although_the_tier_of_the_morning_asks_nobody(time):
    by_day = "  - {name: day, when: {pays_only: [friends, own], hours: 07:00-19:00}, then: approve}\n"
    office = Office(policy(ASKS, by_day, ", hours: 19:00-22:00")).pays("wed 21:00")
    assert not office.is_signed_by(time)
    office.reply("ann", yes=False)
    assert not office.is_signed_by("thu 7:00")


def test_a_rule_that_freezes_at_night_still_does():
    office = Office(policy(ASKS, NIGHT.replace("}}", "}, then: freeze}"))).pays("wed 18:00")
    assert not office.is_signed_by("wed 23:00")
    office.reply("ann")
    assert office.node("treasury").judge.frozen(office.wallet.wallet_id)
