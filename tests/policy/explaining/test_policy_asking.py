"""A policy that asks names what keeps the spend out of the nearest tier that would not ask."""

import pytest
from profiles.harness import FRIEND, PROFILE, STRANGER, book, booked, change, facts, output, profile, spend

from policy.explaining.asking import asked_because

TIERS = """tiers:
  - {name: pocket, when: {pays_only: anyone, sent_up_to: 1_000sat, fee_up_to: 2_000sat}, then: approve}
  - name: known
    when: {pays_only: [friends, own], sent_up_to: 900_000sat, velocity: {window: 24h, sum: 300_000sat}}
    then: approve
  - {name: rest, when: {pays_only: anyone}, then: ASK}
"""


def causes(sats, script, fee_sats=1_000, then="ask"):
    text = PROFILE.partition("tiers:")[0] + TIERS.replace("ASK", then)
    made = spend(outputs=(output(0, sats, script), change()), fee_sats=fee_sats)
    return asked_because(profile(text), facts(made))


@pytest.mark.parametrize(
    ("payment", "cause"),
    [
        ((500, STRANGER), {"why": "always"}),
        ((5_000, STRANGER), {"why": "amount", "limit_sats": 1_000}),
        ((950_000, FRIEND), {"why": "amount", "limit_sats": 900_000}),
        ((500, STRANGER, 3_000), {"why": "fee"}),
        ((5_000, STRANGER, 3_000), {"why": "payee"}),
        ((400_000, FRIEND, 3_000), {"why": "budget", "limit_sats": 300_000, "window_ms": 86_400_000}),
    ],
)
def test_the_nearest_tier_gives_the_cause(payment, cause):
    assert causes(*payment) == [cause]


def test_a_used_budget_says_when_some_of_it_is_free_again():
    text = PROFILE.partition("tiers:")[0] + TIERS.replace("ASK", "ask")
    made = facts(spend(outputs=(output(0, 5_000), change()), fee_sats=3_000), book=book(booked()))
    assert [cause["more_ms"] for cause in asked_because(profile(text), made)] == [23 * 3_600_000]


def test_a_removed_payee_is_the_cause_although_a_tier_would_pay_it_unasked():
    text = PROFILE.partition("tiers:")[0] + TIERS.replace("ASK", "ask")
    made = facts(spend(outputs=(output(0, 500, STRANGER), change())), removed=frozenset([STRANGER]))
    assert asked_because(profile(text), made) == [{"why": "removed"}]


def test_treasurers_are_named_after_it():
    assert causes(5_000, STRANGER, then="{ask: {people: {treasurer: 2}}}")[1:] == [{"why": "people"}]


@pytest.mark.parametrize(
    ("sats", "why", "limit_sats"),
    [(5_000, "amount", 1_000), (400_000, "budget", 300_000), (950_000, "amount", 900_000)],
)
def test_of_several_tiers_that_ask_the_last_exceeded_one_gives_the_cause(sats, why, limit_sats):
    tiers = TIERS.replace("    then: approve", "    then: ask").replace("ASK", "{ask: {match: true}}")
    made = facts(spend(outputs=(output(0, sats, FRIEND), change()), fee_sats=1_000))
    [cause] = asked_because(profile(PROFILE.partition("tiers:")[0] + tiers), made)
    assert (cause["why"], cause["limit_sats"]) == (why, limit_sats)
