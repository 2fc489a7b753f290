"""`memo` allows a zero-value data output next to a payment, and nothing else."""

from __future__ import annotations

import pytest
from profiles.cases_base import OP_RETURN, data
from profiles.harness import FRIEND, HOUR_MS, NOW_MS, PROFILE, STRANGER, change, facts, output, profile, spend

from policy.comparing.diff import Direction, compare
from policy.explaining.prose import explain_profile
from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.profile.tree import ProfileError
from policy.verdict import Outcome
from taproot import SpendOutput

WITH_MEMO = PROFILE.replace("[friends, own]", "[friends, own, memo]")
LISTED = PROFILE.replace("[FRIEND]", "[FRIEND, memo]").replace(
    "then: approve", "limits: {listed_for: 24h}\n    then: approve"
)
ALONE = spend(outputs=(output(0, 0, OP_RETURN, address=None, script_type="nulldata"), change(amount=999_000)))


def to(script: bytes) -> tuple[SpendOutput, ...]:
    """Return a payment to a script, with change and a memo."""
    return (output(script=script), *data(0)[1:])


def beside(script: bytes, since_ms: int = 0) -> Facts:
    """Return the facts of such a payment, with the given listing time for listed scripts."""
    listed = dict.fromkeys(profile(LISTED).listed_scripts, since_ms)
    return facts(spend(outputs=to(script)), listed_since_ms=listed)


@pytest.mark.parametrize(
    ("text", "given", "code"),
    [
        (PROFILE, beside(FRIEND), "policy-destination"),
        (WITH_MEMO, beside(FRIEND), ""),
        (WITH_MEMO, facts(), ""),
        (WITH_MEMO, beside(STRANGER), "policy-destination"),
        (WITH_MEMO, facts(spend(outputs=data(1_000))), "policy-burn"),
        (WITH_MEMO.replace("limits:", "limits:\n  fee: {max_share: unlimited}"), facts(ALONE), ""),
        (WITH_MEMO.replace(" own,", ""), facts(ALONE), "policy-destination"),
        (LISTED, beside(FRIEND), ""),
        (LISTED, beside(FRIEND, NOW_MS - HOUR_MS), "policy-list-age"),
        (LISTED.replace(", memo", ""), beside(FRIEND), "policy-destination"),
    ],
)
def test_it_lets_data_pass_beside_a_payment_and_nothing_else(text: str, given: Facts, code: str) -> None:
    found = judge(profile(text), given)
    assert (found.outcome is Outcome.APPROVE) == (not code)
    assert code in found.codes or not code


def test_no_policy_of_before_lets_more_pass() -> None:
    """A named script still matches only itself, and an existing list called `memo` keeps its meaning."""
    named = PROFILE.replace("[friends, own]", "[friends, own, 'script:6a']")
    assert judge(profile(named), facts(spend(outputs=data(0)))).outcome is Outcome.REFUSE
    called = WITH_MEMO.replace("friends: [FRIEND]", "friends: [FRIEND]\n  memo: [STRANGER]")
    assert judge(profile(called), facts(spend(outputs=data(0)))).outcome is Outcome.REFUSE
    assert (
        judge(profile(called), facts(spend(outputs=(output(script=STRANGER), change())))).outcome
        is Outcome.APPROVE
    )


def test_it_is_looser_told_in_words_and_no_place_for_a_rescue() -> None:
    assert compare(profile(PROFILE), profile(WITH_MEMO)).direction is Direction.LOOSER
    assert compare(profile(WITH_MEMO), profile(PROFILE)).direction is Direction.TIGHTER
    assert "a zero-value memo" in str(explain_profile(profile(WITH_MEMO)))
    with pytest.raises(ProfileError, match="`memo` are not allowed"):
        profile(PROFILE + "rescue: {to: [FRIEND, memo], fee: 500_000sat}\n")
