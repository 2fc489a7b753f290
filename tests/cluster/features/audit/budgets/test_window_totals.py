"""Running totals save the audit a scan of all spends, and never change a finding."""

from __future__ import annotations

from functools import partial
from itertools import product
from unittest import mock
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.features.audit.budgets import node_books, wallet_totals
from cluster.features.audit.budgets.budget_model import Spend, breaches, limits
from cluster.features.audit.budgets.window_totals import RuleTotals
from policy.profile.windows import Calendar, Lifetime, Per, Period, Rolling, Velocity, Zone

HOUR_MS = 3_600_000
START_MS = 1_289_001_600_000
"""6 November 2010. A day later the clocks of Newfoundland went back from 00:01 to 23:01, into the day before."""

DAY = Calendar(Period.DAY, Zone("America/St_Johns", ZoneInfo("America/St_Johns")))
WINDOWS = (Rolling(5 * HOUR_MS), DAY, Lifetime())
WALLET = b"wallet"

examples = settings(max_examples=100, deadline=None, derandomize=True, database=None)


def without_totals():
    return mock.patch.object(RuleTotals, "surely_within", return_value=False)


def node_findings(rule, steps):
    book, findings = node_books.NodeBook(replies=None), []
    for spend, is_checked in steps:
        book.add(WALLET, spend)
        findings.append(book.breaches(WALLET, rule, limits(rule)) if is_checked else [])
    return findings


@st.composite
def histories(draw):
    """Generate spends that conflict, share recipients, and are dated by a clock that sometimes runs backwards."""
    at_ms, spends = START_MS + 20 * HOUR_MS, []
    coins = st.lists(st.tuples(st.just(b"coin"), st.integers(0, 14)), max_size=2).map(tuple)
    payments = st.lists(st.tuples(st.sampled_from([b"a", b"b", b"c", b"d"]), st.integers(0, 20)), max_size=3)
    for number in range(draw(st.integers(3, 12))):
        at_ms += draw(
            st.sampled_from([0, 1, HOUR_MS // 2, HOUR_MS, 5 * HOUR_MS, 5 * HOUR_MS - 1, -4 * HOUR_MS])
        )
        sats, fee_sats, initiator = (
            draw(st.integers(0, 25)),
            draw(st.integers(0, 5)),
            draw(st.sampled_from("xy")),
        )
        spends.append(
            Spend(bytes([number]), at_ms, sats, fee_sats, draw(coins), tuple(draw(payments)), initiator)
        )
    return spends


def amounts(findings):
    return [int(finding.split()[1]) for finding in findings]


@examples
@given(histories(), st.lists(st.sampled_from([0, 0, 7 * HOUR_MS, 20 * HOUR_MS]), min_size=12, max_size=12))
def test_the_findings_about_a_node_are_the_same_without_the_totals(spends, aheads_ms):
    """Each limit is tried at exactly what the model counts, and at one less."""
    every_rule = [Velocity(window, recipients=0, per=per) for window in WINDOWS for per in (None, *Per)]
    book = node_books.NodeBook(replies=None)
    for spend, ahead_ms in zip(spends, aheads_ms, strict=False):
        book.ahead_ms = ahead_ms
        book.add(WALLET, spend)
        for rule, key in product(every_rule, ("sum", "count", "fees", "recipients")):
            by_model = partial(breaches, rule, book.by_the_hour(WALLET))
            for used in amounts(by_model({key: -1})):
                for part in ({key: used}, {key: used - 1}):
                    assert book.breaches(WALLET, rule, part) == list(by_model(part))


@examples
@given(histories(), st.lists(st.sampled_from([0, 1, -HOUR_MS, 3 * HOUR_MS]), min_size=12, max_size=12))
def test_the_findings_about_a_wallet_are_the_same_without_the_totals(spends, lags_ms):
    """Each limit is raised to what the model last found, until nothing exceeds it."""
    signed = [
        ((spend.at_ms, spend.at_ms + lag_ms), spend) for spend, lag_ms in zip(spends, lags_ms, strict=False)
    ]
    for window, key in product(WINDOWS, ("sum_sats", "count")):
        used = [0]
        while used:
            rule = Velocity(window, **{key: used[0]})
            with without_totals():
                expected = wallet_totals._first_excess(rule, signed)
            assert wallet_totals._first_excess(rule, signed) == expected
            used = amounts(expected)


def payment(number, at_ms, *, coin=None, payee=b"a", initiator="x"):
    coins = ((b"coin", number if coin is None else coin),)
    return Spend(number.to_bytes(4), at_ms, 11, 1, coins, ((payee, 10),), initiator)


def test_a_spend_counts_again_when_the_clock_runs_back_over_it():
    times = (START_MS, START_MS + 9 * HOUR_MS, START_MS + 18 * HOUR_MS, START_MS + 1)
    steps = [(payment(i, at_ms), True) for i, at_ms in enumerate(times)]
    assert node_findings(Velocity(Rolling(HOUR_MS), count=3), steps) == [[], [], [], ["count 4 of 3 per 1h"]]


def test_a_day_that_begins_twice_holds_the_spends_of_both_beginnings():
    midnight_ms = DAY.start_ms(START_MS + 36 * HOUR_MS)
    times = (midnight_ms, midnight_ms + HOUR_MS // 2, midnight_ms + 2 * HOUR_MS)
    steps = [(payment(i, at_ms, coin=i // 2), True) for i, at_ms in enumerate(times)]
    assert node_findings(Velocity(DAY, count=1), steps)[-1] == [f"count 2 of 1 per {DAY}"]


def test_a_wrong_calendar_in_the_policy_engine_hides_no_finding(monkeypatch):
    monkeypatch.setattr(Calendar, "start_ms", lambda self, now_ms: now_ms)
    steps = [(payment(i, START_MS + i), True) for i in range(2)]
    assert node_findings(Velocity(DAY, count=1), steps)[-1] == [f"count 2 of 1 per {DAY}"]


# 1,000 payments, one each hour and each bumped once, to 10 recipients from 4 initiators. Every limit is just reached.
FULL_RULES = [
    Velocity(Rolling(24 * HOUR_MS), sum_sats=24 * 11, count=24, fees_sats=24, recipients=10),
    Velocity(DAY, sum_sats=25 * 11, count=25),
    Velocity(Lifetime(), sum_sats=1_000 * 11, count=1_000, recipients=10),
    Velocity(Rolling(100 * HOUR_MS), sum_sats=10 * 10, count=10, per=Per.RECIPIENT),
    Velocity(Lifetime(), sum_sats=100 * 10, fees_sats=100, per=Per.RECIPIENT),
    Velocity(Rolling(100 * HOUR_MS), sum_sats=25 * 11, recipients=5, per=Per.INITIATOR),
    Velocity(Lifetime(), count=250, per=Per.INITIATOR),
]


@pytest.mark.parametrize("rule", FULL_RULES, ids=lambda rule: f"{rule.window}-{rule.per}")
def test_a_history_within_its_limits_is_never_walked_and_an_excess_is_found(rule):
    def paid(number, hour, coin):
        payee, initiator = bytes([hour % 10]), str(hour % 4)
        return payment(number, START_MS + hour * HOUR_MS, coin=coin, payee=payee, initiator=initiator)

    spends = [paid(number, number // 2, number // 2) for number in range(2_000)]
    with (
        mock.patch.object(node_books, "breaches", side_effect=AssertionError),
        mock.patch.object(wallet_totals, "at_most", side_effect=AssertionError),
    ):
        assert not any(node_findings(rule, [(spend, True) for spend in spends]))
        if rule.per is None:
            assert wallet_totals._first_excess(rule, [((spend.at_ms,) * 2, spend) for spend in spends]) == []
    spends += [paid(number, 999, number) for number in range(2_000, 2_001 if rule.window != DAY else 2_025)]
    assert node_findings(rule, [(spend, spend is spends[-1]) for spend in spends])[-1]
