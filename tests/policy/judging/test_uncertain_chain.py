"""Judging without a fresh view of the chain, and with only a lower bound of the balance."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from profiles.cases_base import amount, deny, limits
from profiles.cases_swaps import BAD, GOOD, SWAPS, lockup, paying
from profiles.harness import (
    HOUR_MS,
    NO,
    NOW_MS,
    PROFILE,
    ROLES,
    YES,
    book,
    booked,
    chain,
    facts,
    output,
    overlay,
    person,
    profile,
    spend,
    wallet,
)
from profiles.oracles import AWAY, FILTERS, PENDING, SECTION, proven, stated, with_tiers
from worlds.values import replace

from policy.budget.book import Book
from policy.budget.clock import ClockReading
from policy.judging import tags
from policy.judging.facts import ChainUnknown
from policy.judging.judge import judge
from policy.judging.when.conditions import said_of
from policy.verdict import Outcome

LARGE = "when: {balance_share_above: 10%}"
SMALL = "when: {balance_share_up_to: 10%}"
REST = "when: {pays_only: anyone}"
ASK_LARGE = with_tiers(f"{LARGE}, then: ask", f"{REST}, then: approve")
IN_DOUBT = ClockReading(NOW_MS, in_doubt=True)


def judged(text, base="", **changes):
    return judge(profile(text, base), facts(**changes))


NEEDS_THE_CHAIN = {
    "share": amount("{sent: unlimited, share: 10%}") + SECTION,
    "keep": amount("{sent: unlimited, keep: 1_000sat}") + SECTION,
    "pace": limits("pace: {min_blocks: 6}") + SECTION,
    "deny": deny(f"{LARGE}\n    then: freeze\n    notify: true") + SECTION,
    "deny unless": deny(f"{REST}\n    unless: {{confirmations: 3}}\n    notify: true") + SECTION,
    "only tier": with_tiers(f"{SMALL}, then: approve"),
    "tier unless": with_tiers(f"{REST}, unless: {{balance_share_above: 10%}}, then: approve"),
    "tier refuses": with_tiers(f"{LARGE}, then: refuse", f"{REST}, then: approve"),
    "later tier freezes": with_tiers(f"{SMALL}, then: approve", f"{REST}, then: freeze, notify: true"),
    "tier limit": with_tiers(f"{REST}, limits: {{keeps: 1_000sat}}, then: approve"),
    "grant": with_tiers(f"{LARGE}, then: grant", f"{REST}, then: approve"),
    "quorum": with_tiers(f"{LARGE}, then: approve, quorum: {{nodes: 9}}", f"{REST}, then: approve"),
}


@pytest.mark.parametrize("name", NEEDS_THE_CHAIN)
@pytest.mark.parametrize("tag", sorted(tags.CHAIN_TAGS))
def test_a_spend_that_only_missing_facts_would_refuse_waits(name, tag) -> None:
    text = NEEDS_THE_CHAIN[name]
    assert judged(text, chain=stated()).outcome is Outcome.APPROVE
    result = judged(text, chain_unknown=ChainUnknown(tag, "the cause"), owner_said=YES)
    assert (result.outcome, result.codes) == (Outcome.WAIT, (tag,))
    assert all(reason.text.endswith("the cause") and reason.line for reason in result.reasons)
    assert not any("backend" in reason.text for reason in result.reasons)
    assert (result.freezes, result.notices, result.booking) == (False, (), None)


@pytest.mark.parametrize("name", NEEDS_THE_CHAIN)
@pytest.mark.parametrize(
    ("changes", "code"), [({"frozen": "by hand"}, "policy-frozen"), ({"owner_said": NO}, tags.OWNER_NO)]
)
def test_a_certain_refusal_stays_and_cites_only_what_is_certain(name, changes, code) -> None:
    result = judged(NEEDS_THE_CHAIN[name], chain_unknown=PENDING, **changes)
    assert (result.outcome, result.codes, result.freezes, result.notices) == (
        Outcome.REFUSE,
        (code,),
        False,
        (),
    )


@pytest.mark.parametrize(
    ("text", "freezes"),
    [
        (with_tiers(f"{LARGE}, then: freeze", f"{REST}, then: refuse"), False),
        (with_tiers(f"{LARGE}, then: freeze", f"{REST}, then: freeze"), True),
        (with_tiers(f"{LARGE}, then: refuse"), False),
        (with_tiers(f"{SMALL}, limits: {{sent_up_to: 1sat}}, then: approve"), False),
        (with_tiers(f"{REST}, limits: {{sent_up_to: 1sat, keeps: 1sat}}, then: approve"), False),
        (
            deny(f"{REST}\n    unless: {{confirmations: 3, sent_up_to: 1sat}}\n    then: freeze") + SECTION,
            True,
        ),
        # These two are undecidable for want of a clock, which no oracle supplies.
        (with_tiers("when: {days: sun}, then: refuse", f"{SMALL}, then: approve") + "zone: UTC\n", False),
        (with_tiers("when: {days: sun, keeps: 1sat}, then: approve") + "zone: UTC\n", False),
    ],
)
def test_a_spend_that_no_chain_would_allow_is_refused(text, freezes) -> None:
    result = judged(text, chain_unknown=AWAY, clock=IN_DOUBT)
    assert (result.outcome, result.freezes) == (Outcome.REFUSE, freezes)


@pytest.mark.parametrize("unknown", [AWAY, PENDING])
@pytest.mark.parametrize(
    "tiers",
    [
        ("when: {sent_up_to: 1btc}, then: approve, notify: true", f"{LARGE}, then: refuse"),
        ("when: {sent_above: 1btc, keeps: 1sat}, then: refuse", f"{REST}, then: ask"),
        (f"{LARGE}, then: approve", f"{REST}, then: approve"),
    ],
)
def test_a_spend_that_does_not_depend_on_the_chain_is_judged_as_ever(tiers, unknown) -> None:
    assert judged(with_tiers(*tiers), chain_unknown=unknown) == judged(with_tiers(*tiers))


@pytest.mark.parametrize("text", [ASK_LARGE, with_tiers(f"{SMALL}, then: approve", f"{REST}, then: ask")])
def test_the_owner_is_asked_only_once_the_oracles_are_late(text) -> None:
    early = judged(text, chain_unknown=PENDING)
    assert (early.outcome, early.asks_owner, early.question) == (Outcome.WAIT, False, ())
    late = judged(text, chain_unknown=AWAY)
    assert (late.outcome, late.codes, late.asks_owner) == (Outcome.ASK, (tags.ASK, AWAY.tag), True)
    assert judged(text, chain_unknown=AWAY, owner_said=YES).outcome is Outcome.APPROVE


def test_an_approvers_rejection_ends_the_request() -> None:
    text = with_tiers(f"{LARGE}, then: {{ask: {{people: {{cfo: 1}}}}}}", f"{REST}, then: approve")
    result = judged(text, chain_unknown=AWAY, people=(person("eve", "cfo", yes=False),))
    assert result.codes == (tags.PERSON_NO,)


def test_no_delay_starts_and_nobody_is_asked_while_a_limit_waits() -> None:
    then = "then: {ask: {owner: true}, wait: {delay: 1h}}, quorum: {roles: [phone], or_after: 7d}"
    text = with_tiers(f"{REST}, {then}").replace("sent: unlimited", "sent: unlimited, share: 10%")
    result = judged(text, chain_unknown=AWAY)
    assert tags.awaits_chain(result.codes)
    assert (result.wait_until_ms, result.role_wait, result.asks_owner) == (None, None, False)


def test_a_delay_that_may_apply_runs_and_its_notice_is_not_lost() -> None:
    text = with_tiers(f"{LARGE}, then: {{wait: {{delay: 1h}}}}, notify: true", f"{REST}, then: approve")
    assert tags.awaits_chain(judged(text, chain_unknown=PENDING).codes)
    result = judged(text, chain_unknown=AWAY)
    assert (result.codes, result.wait_until_ms) == ((tags.WAIT, AWAY.tag), NOW_MS + HOUR_MS)
    assert not tags.awaits_chain(result.codes)
    assert result.notices == ("rule `t0` of home may have matched a spend",)


@pytest.mark.parametrize("name", NEEDS_THE_CHAIN)
@pytest.mark.parametrize("view", [{"chain_unknown": PENDING}, {"chain_unknown": AWAY}, {"chain": stated(1)}])
def test_a_rescue_never_waits_for_oracles(name, view) -> None:
    text = NEEDS_THE_CHAIN[name] + "rescue: {to: FRIEND, fee: 5_000sat}\n"
    sweep = spend(outputs=(output(0, 999_000),))
    assert judged(text, spend=sweep, **view).outcome <= Outcome.ASK
    assert judged(text, spend=sweep, owner_said=YES, **view).outcome is Outcome.APPROVE


@pytest.mark.parametrize("view", [{"chain": stated()}, {"chain": proven()}, {"chain_unknown": AWAY}])
def test_an_extensions_oracles_give_its_base_no_facts(view) -> None:
    base = amount("{sent: unlimited, share: 10%}")
    assert judged(overlay(SECTION), base, **view).codes == ("policy-amount-share",)
    assert judged(overlay(SECTION), base, chain=chain()).outcome is Outcome.APPROVE


def test_a_bases_oracles_serve_its_extension() -> None:
    text = overlay("limits: {amount: {share: 10%}}\n")
    assert judged(text, PROFILE + SECTION, chain=stated()).outcome is Outcome.APPROVE
    assert judged(text, PROFILE + SECTION, chain_unknown=AWAY).codes == (AWAY.tag,)
    assert judged(overlay(""), ASK_LARGE, chain_unknown=PENDING).reasons[0].text.startswith("home: tier `t0`")


@pytest.mark.parametrize(
    ("condition", "with_little", "with_much"),
    [
        ("balance_share_up_to: 10%", None, True),
        ("balance_share_above: 10%", None, False),
        ("keeps: 0.05btc", None, True),
    ],
)
def test_a_lower_bound_decides_only_what_a_higher_balance_would(condition, with_little, with_much) -> None:
    made = profile(with_tiers(f"when: {{{condition}}}, then: approve", section=FILTERS))
    clause = made.tiers[0].clauses[0]
    assert said_of(clause, made, facts(chain=proven(1_000_000))).holds is with_little
    assert said_of(clause, made, facts(chain=proven(10_000_000))).holds is with_much


def test_hidden_deposits_neither_freeze_the_wallet_nor_silence_a_notice() -> None:
    text = with_tiers(f"{SMALL}, then: approve", f"{REST}, then: freeze", section=FILTERS)
    result = judged(text, chain=proven(1_000_000))
    assert (result.outcome, result.freezes) == (Outcome.REFUSE, False)
    text = with_tiers(f"{LARGE}, then: approve, notify: true", f"{REST}, then: approve", section=FILTERS)
    assert judged(text, chain=proven(1_000_000)).notices


def test_an_air_gapped_signer_counts_blocks_and_age_by_the_oracles_tip() -> None:
    offline = {"is_offline": True, "clock": IN_DOUBT}
    pace = NEEDS_THE_CHAIN["pace"]
    assert judged(pace, chain=stated(), book=book(booked(height=994)), **offline).booking.height == 1_000
    signed = booked(height=999)
    recovered = Book.of([signed], exhausted_since_ms=signed.at_ms)
    later = replace(stated(), tip_at_ms=signed.at_ms + 86_400_000)
    assert judged(pace, chain=later, book=recovered, **offline).codes == ("policy-blocks-between",)
    far = {"spend": spend(locktime=2_000), "book": book(booked(height=995)), **offline}
    assert judged(pace, chain=stated(), **far).codes == ("policy-blocks-between",)
    assert judged(pace, chain_unknown=AWAY, **far).codes == (AWAY.tag,)
    for condition, outcome in (("coin_age: 5h", Outcome.APPROVE), ("coin_age: 6h", Outcome.REFUSE)):
        text = with_tiers(f"when: {{{condition}}}, then: approve")
        assert judged(text, chain=stated(), **offline).outcome is outcome
    text = with_tiers("when: {tip_within: 2h}, then: approve")
    assert judged(text, chain=stated(), is_offline=True).codes == ("policy-tip-fresh",)


_LIMITING = (
    "balance_share_up_to: 10%",
    "keeps: 0.02btc",
    "confirmations: 3",
    "coin_age: 4h",
    "sent_up_to: 1btc",
)
_CONDITIONS = (*_LIMITING, "balance_share_above: 20%", "tip_within: 2h", "sent_above: 1btc", "days: sun")


def _clauses(known, least):
    return st.lists(st.sampled_from(known), min_size=least, max_size=2, unique=True).map(", ".join)


@st.composite
def _rule(draw, extras):
    unless = draw(_clauses(_CONDITIONS, 0))
    parts = [f"when: {{{draw(_clauses(_CONDITIONS, 1))}}}", unless and f"unless: {{{unless}}}"]
    return ", ".join(filter(None, [*parts, *(draw(st.sampled_from(extra)) for extra in extras)]))


_THEN = ("approve", "approve", "ask", "refuse", "freeze", "{wait: {delay: 1h}}")
_NOTIFY = ("", "notify: true")
_TIER = _rule(
    (
        [f"then: {then}" for then in _THEN],
        ("", "", "", *(f"limits: {{{limit}}}" for limit in _LIMITING[:3])),
        _NOTIFY,
    )
)


@st.composite
def _profiles(draw):
    tiers = draw(st.lists(_TIER, min_size=1, max_size=3))
    if draw(st.booleans()):
        tiers[0] += ", quorum: {nodes: 3}" * ("refuse" not in tiers[0] and "freeze" not in tiers[0])
    text = with_tiers(
        *tiers, *draw(st.sampled_from([(), (f"{REST}, then: approve",), (f"{REST}, then: ask",)]))
    )
    if draw(st.integers(0, 2)) == 0:
        text += f"deny:\n  - {{name: no-go, {draw(_rule((('', 'then: freeze'), _NOTIFY)))}}}\n"
    limit = draw(st.sampled_from(["", "", "", ", share: 30%", ", keep: 0.01btc"]))
    return profile(text.replace("sent: unlimited", f"sent: unlimited{limit}") + "zone: UTC\n")


_BALANCES = (0, 1_000_000, 2_505_000, 4_000_000, 50_000_000)
_TRUTHS = [
    stated(balance, confirmed=confirmed, tip_age_ms=age_ms)
    for balance in _BALANCES[1:]
    for confirmed, age_ms in ((0, HOUR_MS), (3, 3 * HOUR_MS), (6, HOUR_MS))
]


@settings(max_examples=250, deadline=None)
@given(_profiles(), st.booleans(), st.booleans(), st.booleans(), st.sampled_from(_BALANCES))
def test_missing_facts_are_never_more_permissive_than_the_truth(
    made, approved, waited, in_doubt, bound
) -> None:
    known = facts(
        wallet=wallet(roles=ROLES),
        owner_said=YES if approved else None,
        waiting_since_ms=NOW_MS - 2 * HOUR_MS if waited else None,
        clock=ClockReading(NOW_MS, in_doubt=in_doubt),
    )
    unknown = [judge(made, replace(known, chain_unknown=why)) for why in (AWAY, PENDING)]
    for truth in _TRUTHS:
        true = judge(made, replace(known, chain=truth))
        lower = replace(truth, balance_sats=min(bound, truth.balance_sats), is_lower_bound=True)
        for result in (*unknown, judge(made, replace(known, chain=lower))):
            assert true.freezes or not result.freezes
            assert {text for text in result.notices if "may have" not in text} <= set(
                true.notices
            ) or in_doubt
            if not tags.awaits_chain(result.codes):
                assert result.outcome >= true.outcome
            if result.outcome is Outcome.APPROVE:
                assert result.conditions.need_nodes >= true.conditions.need_nodes
                assert set(true.notices) <= {text.replace("may have ", "") for text in result.notices}
        for result in unknown:
            assert true.outcome is Outcome.REFUSE or result.outcome is not Outcome.REFUSE


@pytest.mark.parametrize(
    ("known", "code"),
    [
        (GOOD, AWAY.tag),
        (BAD["swap-open"], AWAY.tag),
        (BAD["swap-timeout"], AWAY.tag),
        (paying(lockup(5_001)), "policy-swap-timeout"),
        (BAD["swap-fee"], "policy-swap-fee"),
    ],
)
def test_a_swap_waits_for_the_height_instead_of_estimating_it(known, code) -> None:
    text = SWAPS + SECTION + "baseline: {max_locktime_height: 5_000}\n"
    assert judge(profile(text), replace(known, chain_unknown=AWAY)).codes == (code,)
