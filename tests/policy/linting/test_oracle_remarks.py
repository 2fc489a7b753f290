"""What the linter says about oracles."""

from __future__ import annotations

import pytest
from profiles.cases_base import amount, deny
from profiles.harness import PROFILE, overlay, profile
from profiles.oracles import FILTERS, HOME, SECTION, with_tiers

from policy.linting.offline import offline
from policy.linting.profile import lint
from policy.linting.remarks import Severity

SHARE = amount("{sent: unlimited, share: 10%, keep: 1_000sat}")
TIERS = (
    "when: {balance_share_above: 10%}, then: ask",
    "when: {pays_only: anyone, sent_up_to: 1btc}, limits: {confirmations: 6, coin_age: 1h, keeps: 1sat}, then: ask",
)


def remarks(text, base=""):
    """Return the paths and severities of the remarks about the chain."""
    words = ("chain", "oracle", "filters")
    about = (one for one in lint(profile(text, base)) if any(word in one.path + one.text for word in words))
    return [(one.path, one.severity) for one in about]


@pytest.mark.parametrize("text", [SHARE, with_tiers(*TIERS, section="")])
def test_rules_on_the_chain_need_a_backend_only_without_oracles(text) -> None:
    assert remarks(text)
    assert not remarks(text + SECTION)
    assert list(offline(profile(text)))
    assert not list(offline(profile(text + SECTION)))


@pytest.mark.parametrize(
    ("text", "base", "path", "severity"),
    [
        (SHARE + f"chain: {{oracles: [{HOME}], need: 1}}\n", "", "chain.oracles", Severity.WARNING),
        (SHARE + SECTION.replace("need: 2", "need: 3"), "", "chain.need", Severity.WARNING),
        (with_tiers(*TIERS, section=FILTERS), "", "tiers[0].when.balance_share_above", Severity.WARNING),
        (PROFILE + SECTION, "", "chain", Severity.NOTE),
        (overlay(SECTION), SHARE, "chain", Severity.WARNING),
        (
            deny("when: {balance_share_above: 50%}") + SECTION + "rescue: {to: FRIEND, fee: 5_000sat}\n",
            "",
            "deny[0]",
            Severity.NOTE,
        ),
    ],
)
def test_a_doubtful_use_of_oracles_gets_one_remark(text, base, path, severity) -> None:
    assert remarks(text, base) == [(path, severity)]


@pytest.mark.parametrize(
    ("text", "base", "paths"),
    [
        (SHARE + FILTERS, "", ["chain.use"]),
        (overlay(""), SHARE + FILTERS, ["base: chain.use"]),
        (with_tiers("when: {tip_within: 2h}, then: ask"), "", ["tiers.t0.tip_within"]),
        (overlay(SECTION), SHARE, ["base: limits.amount.share", "base: limits.amount.keep"]),
    ],
)
def test_an_air_gapped_signer_gets_only_what_statements_give(text, base, paths) -> None:
    found = list(offline(profile(text, base)))
    assert [one.path for one in found] == paths
    assert {one.severity for one in found} == {Severity.ERROR}
