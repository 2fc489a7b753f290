"""`policy test`, `simulate`, `explain` and `who-can` on profiles that name oracles."""

from __future__ import annotations

import pytest
from profiles.cases_base import amount
from profiles.harness import NOW_MS, ROLES, facts, overlay, profile
from profiles.oracles import AWAY, FILTERS, HOME, PENDING, SECTION, stated, with_tiers

from cluster.io.settings.limit_fields import with_limits
from policy.explaining.asking import asked_because
from policy.explaining.prose import explain_profile
from policy.explaining.reference_text import ORACLES
from policy.explaining.verdict import explained
from policy.exposure.survey import ORACLES_ASSUMED, survey
from policy.judging import tags
from policy.judging.judge import judge
from policy.profile.tree import ProfileError
from policy.trying.golden import run_cases
from policy.trying.simulate import Event, simulate
from policy.verdict import Outcome

SHARE = amount("{sent: unlimited, share: 10%}")
REST = "when: {pays_only: anyone}"
ASK_LARGE = with_tiers("when: {balance_share_above: 10%}, then: ask", f"{REST}, then: approve")
ASK_REST = with_tiers("when: {balance_share_up_to: 10%}, then: approve", f"{REST}, then: ask")
ONLY_LARGE = ("when: {balance_share_above: 10%}, then: approve",)


def with_case(text, chain):
    return profile(f"{text}tests:\n  - {{name: a, pay: {{friends: 0.2btc}}, expect: approve{chain}}}\n")


@pytest.mark.parametrize(
    ("text", "chain", "code"),
    [
        (SHARE + SECTION, ", chain: {balance: 5btc}", tags.TIER),
        (SHARE + SECTION, "", tags.CHAIN_QUORUM),
        (SHARE + SECTION, ", chain: {fault: slow}", tags.CHAIN_SLOW),
        (SHARE + SECTION, ", chain: {fault: policy-chain-behind}", tags.CHAIN_BEHIND),
        (SHARE, ", chain: {fault: fresh}", "policy-amount-share"),
        (with_tiers(*ONLY_LARGE), ", chain: {balance: 1btc}", tags.TIER),
        (with_tiers(*ONLY_LARGE), ", chain: {lower_bound: true}", "policy-balance-share-above"),
        (with_tiers(*ONLY_LARGE, section=FILTERS), ", chain: {balance: 1btc}", "policy-balance-share-above"),
        (with_tiers(*ONLY_LARGE, section=FILTERS), ", chain: {lower_bound: false}", tags.TIER),
    ],
)
def test_a_case_describes_the_view(text, chain, code) -> None:
    [result] = run_cases(with_case(text, chain))
    assert result.codes == (code,)


def test_an_unknown_fault_is_refused() -> None:
    with pytest.raises(ProfileError, match="write quorum, fresh, behind or slow"):
        with_case(SHARE + SECTION, ", chain: {fault: away}")


@pytest.mark.parametrize("past", [facts(), facts(chain_unknown=PENDING)])
def test_a_replay_judges_as_if_the_oracles_were_away(past) -> None:
    history = [Event("a", NOW_MS, past, Outcome.APPROVE, True)]
    assert simulate(profile(ASK_LARGE), history).surprises[0].codes == (tags.ASK, tags.CHAIN_QUORUM)
    assert simulate(profile(SHARE), history).would == {Outcome.REFUSE: 1}


@pytest.mark.parametrize("text", [ASK_LARGE, ASK_REST])
def test_the_owner_learns_why_they_are_asked(text) -> None:
    assert asked_because(profile(text), facts(chain=stated(1_000_000))) == [{"why": "balance"}]
    assert asked_because(profile(text), facts(chain_unknown=AWAY)) == [{"why": "chain"}]


def test_the_advice_fits_the_source_of_the_facts() -> None:
    def advice(made, known):
        return explained(judge(made, known), made, known)[0].advice

    assert "enough oracles" in advice(profile(SHARE + SECTION), facts(chain_unknown=AWAY))
    assert advice(profile(SHARE + SECTION), facts(chain=stated(1_000_000))).startswith("pay less")
    assert "name oracles in this policy file" in advice(
        profile(overlay(SECTION), SHARE), facts(chain=stated())
    )


def test_the_prose_names_the_oracles_of_the_references_example() -> None:
    section = ORACLES.partition("```yaml\n")[2].partition("```")[0]
    said = " ".join(sentence.text for sentence in explain_profile(profile(SHARE + section)))
    assert "2 of the oracles `home`, `office` and `friend`, by signed statements" in said


def test_the_loss_does_not_rely_on_oracles() -> None:
    def surveyed(text):
        return survey(dict.fromkeys(ROLES, profile(text)), threshold=2, now_ms=NOW_MS)

    budget = ("velocity: unlimited", "velocity: [{window: 24h, sum: 1btc}]")
    believing = surveyed(ASK_LARGE.replace(*budget))
    unlimited = surveyed(with_tiers(f"{REST}, then: approve", section="").replace(*budget))
    assert believing.worst().sats == unlimited.worst().sats > 0
    assert (believing.notes, unlimited.notes) == ((ORACLES_ASSUMED,), ())


def test_editing_a_limit_keeps_the_oracles() -> None:
    text = (SHARE + SECTION).replace(HOME, f"'{HOME.upper()}'")
    edited = with_limits(text, {"limits.amount.sent": 5_000})
    assert edited == text.replace("sent: unlimited", "sent: 5_000sat")


@pytest.mark.parametrize("text", [SHARE + SECTION, with_tiers(*ONLY_LARGE)])
def test_a_lower_bound_from_statements_is_not_called_proven(text) -> None:
    [result] = run_cases(with_case(text, ", chain: {balance: 1btc, lower_bound: true}"))
    said = " ".join(reason.text for reason in result.judgement.reasons)
    assert ("the balance may be higher" in said, "proven" in said) == (True, False)
