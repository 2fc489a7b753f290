"""The edit of the page on a rule on the balance, made to each ready policy that a phone or a spare can have."""

from dataclasses import replace
from itertools import product

import pytest
from handset.standin import Home
from pages.balance_rule import PAGE, ROOT, phone_policy, signer_policy, with_rule
from profiles.oracles import HOME, OFFICE

from cluster.features.pairing.protocol.set_ups import SET_UPS, ready_policy
from cluster.io.settings.files import profile_of_text
from policy.comparing.demands import at_least_the_quorum
from policy.explaining.asking import asked_because
from policy.judging.tags import CHAIN_QUORUM
from policy.linting.profile import Severity, lint, pitfalls
from policy.profile.cases import CaseChain
from policy.trying.golden import run_case, run_cases
from policy.verdict import Outcome

KEYS = (bytes.fromhex(HOME), bytes.fromhex(OFFICE))
NAMES = sorted({"phone", "offline", *(name for pair in SET_UPS.values() for name in pair)})
VIEWS = [
    CaseChain(fault=CHAIN_QUORUM),
    *(CaseChain(10**power, is_lower_bound=is_bound) for power in range(3, 12) for is_bound in (False, True)),
]


def shipped(name):
    return (ROOT / "configs" / f"{name}.yaml").read_text()


def warned(profile):
    return [remark.text for remark in lint(profile) if remark.severity > Severity.NOTE]


def variants(profile):
    """Yield the policy's own cases, with every reply and quorum that one of them has, and with other amounts."""
    cases = profile.tests
    replies = {(case.owner, case.people, case.quorum, case.waited_ms, case.rejected_by) for case in cases}
    payments = {case.pays for case in cases}
    payments |= {(replace(pays[0], amount_sats=10**power),) for pays in payments for power in (4, 7, 9)}
    yield from cases
    for pays, (owner, people, quorum, waited_ms, rejected_by) in product(payments, replies):
        yield replace(
            cases[0],
            pays=pays,
            owner=owner,
            people=people,
            quorum=quorum,
            waited_ms=waited_ms,
            rejected_by=rejected_by,
        )


@pytest.mark.parametrize("name", NAMES)
def test_the_edit_makes_no_spend_easier_at_any_balance(name):
    old, new = profile_of_text(shipped(name)), profile_of_text(phone_policy(*KEYS, name))
    harder = 0
    for case in variants(old):
        before = run_case(old, case)
        for view in VIEWS:
            after = run_case(new, replace(case, chain=view))
            was, now = before.judgement, after.judgement
            assert now.outcome >= was.outcome, (case, view)
            harder += (now.outcome, now.number) > (was.outcome, was.number)
            if now.outcome is not Outcome.REFUSE and CHAIN_QUORUM not in now.codes:
                assert at_least_the_quorum(now.conditions, was.conditions), (case, view)
                assert now.number >= was.number, (case, view)
                assert len(now.notices) >= len(was.notices), (case, view)
    assert harder


@pytest.mark.parametrize("name", NAMES)
def test_the_edited_policy_passes_its_cases_and_draws_no_warning(name):
    new = profile_of_text(phone_policy(*KEYS, name))
    assert [result.case.name for result in run_cases(new) if not result.passes] == []
    assert warned(profile_of_text(shipped(name))) == []
    # These two refuse what their last tier does not take, so with two oracles of two a payment can wait.
    assert [
        text for text in warned(new) if name not in {"phone", "offline"} or "all oracles" not in text
    ] == []


@pytest.mark.parametrize("name", ["solo", "drawer", "couple", "couple-spare"])
def test_the_balance_is_why_a_small_payment_needs_the_number(name):
    new = profile_of_text(phone_policy(*KEYS, name))
    case = next(case for case in new.tests if case.pays[0].script)
    case = replace(case, pays=(replace(case.pays[0], amount_sats=50_000),), owner=None)
    assert not run_case(new, case).judgement.number
    large = run_case(new, replace(case, chain=CaseChain(400_000)))
    assert large.judgement.number
    assert asked_because(new, large.facts) == [{"why": "balance"}]


@pytest.mark.parametrize(("name", "signers"), [("solo", set()), ("tiers", {"offline"})])
def test_the_steps_for_one_oracle_fit_the_text_that_the_phone_shows(name, signers):
    shown = ready_policy(shipped(name), "phone", Home(shipped("solo")).roster)
    old, new = profile_of_text(shipped(name)), profile_of_text(with_rule(shown, KEYS[0]))
    assert all(f"`{tier.name}`" in PAGE for tier in new.tiers if tier.unless)
    assert not pitfalls(new, has_backend=False)
    for view in (CaseChain(50_000), CaseChain(fault=CHAIN_QUORUM)):
        large = run_case(new, replace(old.tests[0], chain=view, quorum=None)).judgement
        assert large.number and set(large.conditions.roles) == signers
    for case in old.tests:  # an oracle that overstates the balance gets the old limits, and no more
        assert run_case(new, replace(case, chain=CaseChain(10**15))).passes, case.name


@pytest.mark.parametrize("oracles", [1, 2])
def test_the_signers_policy_passes_its_cases(oracles):
    profile = profile_of_text(signer_policy(*KEYS[:oracles]))
    assert all(result.passes for result in run_cases(profile))
    assert not pitfalls(profile, has_backend=False)


@pytest.mark.parametrize(
    ("name", "bypassed"),
    [
        ("solo", "`notify` of `everything`"),
        ("drawer", "`notify` of `everything`"),
        ("couple", "`quorum` with `or_after`, `notify` of `together`"),
        ("couple-spare", "`quorum` with `or_after`, `notify` of `stand-in`"),
        ("company", "the approvers, `notify` of `by-two-treasurers`"),
        ("phone", "`within`, `quorum` of `by-hand`"),
        ("offline", "the refusal of whatever matches no later tier"),
    ],
)
def test_a_new_first_tier_draws_a_warning(name, bypassed):
    first = "\ntiers:\n  - {name: large, when: {balance_share_above: 10%}, then: {ask: {match: true}}}\n"
    assert any(
        bypassed in text for text in warned(profile_of_text(shipped(name).replace("\ntiers:\n", first)))
    )
