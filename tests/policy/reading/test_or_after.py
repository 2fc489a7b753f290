"""The word `or_after`: how it is read, inherited, judged, explained, compared and linted."""

from __future__ import annotations

import pytest
from profiles.harness import PROFILE, ROLES, facts, overlay, profile, wallet

from cluster.protocol.requests.changes.policy_changes import rule_of
from policy.comparing.diff import Direction, compare
from policy.explaining.prose import explain_profile
from policy.judging.facts import AgeFacts
from policy.judging.judge import judge
from policy.linting.profile import lint
from policy.linting.remarks import Known
from policy.profile.profile import Profile
from policy.profile.tree import ProfileError
from policy.trying.golden import run_cases
from policy.verdict import Judgement, Outcome

DAY = 86_400_000


@pytest.mark.parametrize(
    ("change", "days"),
    [
        ("", 14),
        ("change: {cooldown: 48h}", 14),
        ("change: {cooldown: 30d}", 30),
        ("change: {cooldown: 48h, or_after: 2d}", 2),
        ("change: {cooldown: 48h, or_after: 21d}", 21),
    ],
)
def test_a_contested_change_waits_14_days_unless_written_and_never_less_than_the_cooldown(
    change: str, days: int
) -> None:
    made = profile(PROFILE + change)
    assert rule_of(made).contested_delay_ms == days * DAY
    assert any("change of members" in sentence.text for sentence in explain_profile(made))


def test_a_delay_below_the_cooldown_is_refused() -> None:
    with pytest.raises(ProfileError, match=r"change\.or_after.*at least 48h"):
        profile(PROFILE + "change: {cooldown: 48h, or_after: 47h}")


@pytest.mark.parametrize(
    ("base", "mine", "days"),
    [
        (", or_after: 7d", "", 7),
        (", or_after: 7d", "change: {cooldown: 10d}", 10),
        (", or_after: 7d", "change: {cooldown: 1h, or_after: 9d}", 9),
        (", or_after: 7d", "change: {cooldown: 1h, or_after: 3d}", 7),
        ("", "change: {cooldown: 1h, or_after: 3d}", 14),
    ],
)
def test_an_overlay_inherits_the_delay_and_can_only_lengthen_it(base: str, mine: str, days: int) -> None:
    made = profile(overlay(mine), base=PROFILE + f"change: {{cooldown: 48h{base}}}")
    assert rule_of(made).contested_delay_ms == days * DAY


def test_the_digest_covers_the_delay_of_a_change() -> None:
    delays = ("", ", or_after: 7d", ", or_after: 8d")
    assert len({profile(PROFILE + f"change: {{cooldown: 48h{d}}}").digest for d in delays}) == 3


# In a tier's quorum.

BOTH = ("home", "phone")
WAITS = "roles: [home, phone], or_after: 3d"
WALLET = wallet(roles=ROLES, me="home")


def demanding(quorum: str, more: str = "") -> Profile:
    return profile(f"{PROFILE}    quorum: {{{quorum}}}\n{more}")


def judged(made: Profile, age: AgeFacts) -> Judgement:
    return judge(made, facts(wallet=WALLET, age=age))


@pytest.mark.parametrize(
    ("age", "roles"),
    [
        (AgeFacts(), BOTH),
        (AgeFacts(3 * DAY - 1), BOTH),
        (AgeFacts(3 * DAY), ()),
        (AgeFacts(3 * DAY, may_end=False), BOTH),
        (AgeFacts(6 * DAY, rejected_before=frozenset({"phone"})), BOTH),
        (AgeFacts(3 * DAY, rejected_by=frozenset({"offline"}), rejected_before=frozenset({"offline"})), ()),
    ],
)
def test_only_the_roles_lapse_and_only_for_an_old_request_that_none_of_them_refused(
    age: AgeFacts, roles: tuple[str, ...]
) -> None:
    judgement = judged(demanding(WAITS + ", never_only: [phone, offline]"), age)
    assert (judgement.outcome, judgement.conditions.roles) == (Outcome.APPROVE, roles)
    assert judgement.conditions.never_only == (frozenset({"phone", "offline"}),)


def test_a_vacant_role_means_waiting_and_not_refusal() -> None:
    made = demanding("roles: [home, gone], or_after: 3d")
    assert judged(made, AgeFacts()).conditions.roles == ("gone", "home")
    assert judged(made, AgeFacts(3 * DAY)).outcome is Outcome.APPROVE


def test_an_overlay_cannot_make_the_roles_of_its_base_lapse() -> None:
    tier = f"tiers: [{{name: all, when: {{pays_only: anyone}}, then: approve, quorum: {{{WAITS}}}}}]\n"
    made = profile(overlay(tier), base=PROFILE + "    quorum: {roles: [phone]}\n")
    assert judged(made, AgeFacts(6 * DAY)).conditions.roles == ("phone",)


def test_a_wait_needs_roles() -> None:
    with pytest.raises(ProfileError, match="roles"):
        demanding("nodes: 3, or_after: 3d")


@pytest.mark.parametrize(
    ("stricter", "looser"),
    [
        ("roles: [home, phone]", WAITS),
        ("roles: [home, phone], or_after: 4d", WAITS),
        (WAITS, "roles: [home], or_after: 3d"),
        (WAITS + ", nodes: 2", "nodes: 2"),
    ],
)
def test_a_shorter_wait_or_one_for_fewer_roles_is_a_loosening(stricter: str, looser: str) -> None:
    assert demanding(stricter).digest != demanding(looser).digest
    assert compare(demanding(stricter), demanding(looser)).direction is Direction.LOOSER
    assert compare(demanding(looser), demanding(stricter)).direction is Direction.TIGHTER


def test_roles_that_lapse_do_not_replace_a_lasting_rule() -> None:
    lasting = demanding("never_only: [phone, offline]")
    assert compare(lasting, demanding("roles: [home]")).direction is Direction.TIGHTER
    assert compare(lasting, demanding("roles: [home], or_after: 3d")).direction is Direction.BOTH


def test_the_wait_is_explained_and_one_that_outlasts_every_request_is_an_error() -> None:
    texts = " ".join(sentence.text for sentence in explain_profile(demanding(WAITS)))
    assert "After 3d others may sign instead, unless home or phone refuses." in texts
    for days, paths in ((6, []), (7, ["tiers[0].quorum.or_after"])):
        remarks = lint(demanding(f"roles: [home], or_after: {days}d"), Known(WALLET, request_ms=7 * DAY))
        assert [remark.path for remark in remarks if "quorum" in remark.path] == paths


def test_test_cases_can_state_the_age_and_a_refusal() -> None:
    case = "  - {name: a, pay: {friends: 50_000sat}, quorum: [home, offline], "
    made = demanding(
        WAITS,
        f"tests:\n{case}waited: 71h, expect: refuse, tag: policy-quorum-roles}}\n"
        f"{case}waited: 3d, expect: approve}}\n"
        f"{case}waited: 3d, rejected_by: [phone], expect: refuse, tag: policy-quorum-rejected}}\n",
    )
    assert [result.passes for result in run_cases(made)] == [True, True, True]
