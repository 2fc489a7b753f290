"""The warning about a tier on the chain that takes spends away from a stricter one."""

import pytest
from profiles.harness import profile
from profiles.oracles import SECTION, with_tiers

from policy.linting.profile import Severity, lint, pitfalls

LARGE = "when: {balance_share_above: 10%}"
REST = "when: {pays_only: anyone}"
WAITS = f"{REST}, then: {{wait: {{delay: 1h}}}}"


def warnings(*tiers):
    return [remark.text for remark in lint(profile(with_tiers(*tiers))) if "bypass" in remark.text]


@pytest.mark.parametrize(
    ("demand", "named"),
    [
        ("then: {ask: {match: true}}", "the number"),
        ("then: {ask: {within: 1h}}", "`within`"),
        ("then: {ask: {people: {treasurer: 2}}}", "the approvers"),
        ("then: {wait: {delay: 1h}}", "`wait`"),
        ("then: grant", "`grant`"),
        ("then: refuse", "the refusal"),
        ("then: freeze", "the freeze"),
        ("then: ask, notify: true", "`notify`"),
        ("then: ask, quorum: {roles: [home]}", "`quorum`"),
        ("then: ask, limits: {total_up_to: 1btc}", "`limits`"),
    ],
)
def test_each_lost_demand_is_named(demand, named):
    assert warnings(f"{LARGE}, then: ask", f"{REST}, {demand}") == [
        f"`t0` comes first, so its spends bypass {named} of `t1`"
    ]
    assert not warnings(f"{LARGE}, {demand}", f"{REST}, {demand}")


@pytest.mark.parametrize(
    "first",
    [
        "when: {confirmations: 6}",
        "when: {balance_share_up_to: 10%}",
        "when: {sent_up_to: 1btc}, unless: {keeps: 1btc}",
    ],
)
def test_other_conditions_on_the_chain_count_too(first):
    assert warnings(f"{first}, then: ask", WAITS)


@pytest.mark.parametrize(
    "tiers",
    [
        (f"{LARGE}, then: ask", f"{REST}, then: approve"),
        (f"{LARGE}, then: refuse", WAITS),
        (f"{LARGE}, then: ask", "when: {balance_share_up_to: 10%}, then: {wait: {delay: 1h}}"),
        ("when: {balance_share_up_to: 10%}, then: approve", f"{REST}, then: ask"),
        ("when: {balance_share_up_to: 10%, sent_up_to: 1btc}, then: approve", WAITS),
        ("when: {sent_above: 1btc}, then: ask", WAITS),
    ],
)
def test_an_intended_order_draws_no_warning(tiers):
    assert not warnings(*tiers)


def test_a_missing_source_is_a_pitfall_only_without_a_backend():
    made = profile(with_tiers(f"{LARGE}, then: ask", f"{REST}, then: approve", section=""))
    assert "must meet both its demands" in pitfalls(made, has_backend=False)[0]
    assert not pitfalls(made, has_backend=True)


@pytest.mark.parametrize(("then", "severity"), [("ask", Severity.NOTE), ("refuse", Severity.WARNING)])
def test_needing_all_oracles_is_a_warning_only_if_payments_can_wait(then, severity):
    section = SECTION.replace("need: 2", "need: 3")
    made = profile(with_tiers(f"{LARGE}, then: {then}", f"{REST}, then: approve", section=section))
    [remark] = [remark for remark in lint(made) if remark.path == "chain.need"]
    assert (remark.severity, "wait" in remark.text) == (severity, severity is Severity.WARNING)


@pytest.mark.parametrize(
    "small", [f"{REST}, unless: {{balance_share_above: 10%}}", "when: {balance_share_up_to: 10%}"]
)
@pytest.mark.parametrize(("then", "named"), [("refuse", "the refusal"), ("{wait: {delay: 1h}}", "`wait`")])
def test_a_large_share_must_not_skip_a_stricter_tier(small, then, named):
    [text] = warnings(f"{small}, then: {then}", f"{REST}, then: ask")
    assert text.endswith(f"fall to `t1`, and so bypass {named} of `t0`")
