"""Advice depends on a reason's fields, whatever its text says."""

import pytest
from msgspec.structs import replace
from profiles.harness import facts, person, profile
from profiles.oracles import AWAY, with_tiers

from policy.explaining.advice import advice
from policy.explaining.grounds import Look, layer_of
from policy.judging import tags
from policy.judging.judge import judge

ON_ONE_LINE = """
schema: 1
name: short
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers: [{name: tiny, when: {sent_up_to: 1sat}, then: approve}, {name: small, when: {sent_up_to: 2sat}, then: ask}]
"""
CHILD = """
schema: 1
name: child
network: regtest
extends: short
"""
ASKS_A_TREASURER = "when: {pays_only: anyone}, then: {ask: {people: {treasurer: 1}}}"


def reworded(rules, given, tag):
    return [replace(it, text="in other words") for it in judge(rules, given).reasons if it.tag == tag]


def test_each_of_two_tiers_on_one_line_is_blamed_for_its_own_condition():
    rules, given = profile(ON_ONE_LINE), facts()
    tiny, small = (advice(reason, rules, given) for reason in reworded(rules, given, "policy-tier-sent"))
    assert ("`tiny`" in tiny, "`small`" in small) == (True, True)


def test_a_tier_of_the_parent_is_found_in_the_parent():
    rules, given = profile(CHILD, ON_ONE_LINE), facts()
    assert [layer_of(it, rules) for it in reworded(rules, given, "policy-tier-sent")] == [rules.base] * 2


def test_a_tier_that_lacks_the_chain_is_named():
    rules = profile(with_tiers("when: {balance_share_above: 10%}, then: ask", ASKS_A_TREASURER))
    given = facts(chain_unknown=AWAY)
    [reason] = reworded(rules, given, AWAY.tag)
    assert Look(reason, rules, given).tier == rules.tiers[0]


@pytest.mark.parametrize("has_rejected", [True, False])
def test_only_an_earlier_rejection_ends_with_time(has_rejected):
    rules = profile(with_tiers(ASKS_A_TREASURER))
    given = facts(refusers=(person("ann", "treasurer", yes=False),) * has_rejected)
    said = [advice(reason, rules, given) for reason in reworded(rules, given, tags.ASK_PEOPLE)]
    assert ["7 days" in text for text in said] == [False, *[True] * has_rejected]
