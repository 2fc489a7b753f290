"""A freeze lets through a spend to the wallet itself, but only with the owner's approval and by the usual rules."""

import pytest
from profiles.harness import FRIEND, NO, NOW_MS, PROFILE, YES, change, facts, output, person, profile, spend

from policy.explaining.asking import asked_because
from policy.judging.facts import OwnerSaid
from policy.judging.judge import judge
from policy.verdict import Outcome

OWN = (change(0, 999_000),)


def frozen(outputs=OWN, **more):
    return facts(spend(outputs=outputs), frozen="eva froze it", **more)


def said(text, given):
    result = judge(profile(text), given)
    return result.outcome, result.codes


def test_a_tier_that_approves_asks_the_owner_and_says_why():
    assert judge(profile(), facts(spend(outputs=OWN))).outcome is Outcome.APPROVE
    result = judge(profile(), frozen())
    assert (result.outcome, result.asks_owner, result.booking) == (Outcome.ASK, True, None)
    assert asked_because(profile(), frozen()) == [{"why": "frozen"}]
    assert judge(profile(), frozen(owner_said=YES)).booking.leaving_sats == 1_000
    assert said(PROFILE, frozen(owner_said=NO)) == (Outcome.REFUSE, ("policy-owner-no",))


def test_an_unlocked_terminal_does_not_approve():
    text = PROFILE.replace("then: approve", "then: ask\n    unlocked: true")
    reply = OwnerSaid(True, NOW_MS, unlocked=True)
    assert judge(profile(text), facts(spend(outputs=OWN), owner_said=reply)).outcome is Outcome.APPROVE
    for given in (frozen(), frozen(owner_said=reply)):
        result = judge(profile(text), given)
        assert (result.outcome, result.asks_owner, result.unlocked) == (Outcome.ASK, True, False)


@pytest.mark.parametrize("sats", [20_000, 998_000])
def test_any_other_output_is_refused(sats):
    outputs = (change(0, 999_000 - sats), output(1, sats, FRIEND))
    assert said(PROFILE, frozen(outputs, owner_said=YES)) == (Outcome.REFUSE, ("policy-frozen",))


def test_the_fee_limits_apply():
    text = PROFILE.replace("limits:\n", "limits:\n  fee: {max: 999sat}\n")
    assert said(text, frozen(owner_said=YES)) == (Outcome.REFUSE, ("policy-fee-max",))


def test_approvers_and_the_owner_are_both_needed():
    text = PROFILE.replace("then: approve", "then: {ask: {people: {treasurer: 1}}}")
    people = (person("tara", "treasurer"),)
    assert said(text, frozen(owner_said=YES)) == (Outcome.ASK, ("policy-ask-people",))
    assert said(text, frozen(people=people)) == (Outcome.ASK, ("policy-ask",))
    assert said(text, frozen(people=people, owner_said=YES))[0] is Outcome.APPROVE
