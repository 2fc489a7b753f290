"""The rules by which a member lends the amount of a loop out without asking (docs/internals/channels.md)."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from policy.judging.facts import Debts, Facts, WalletFacts
from policy.judging.lightning import channel_tags as tags
from policy.judging.registry import Check
from policy.judging.rules import Finding, Findings
from policy.judging.velocity import payments_part
from policy.profile.channels import loop_out_rules
from policy.profile.profile import Profile
from policy.profile.routing import LoopOutRule
from policy.profile.wording import duration, msats, sats
from taproot.spend import MIN_LOOP_BLOCKS, ChannelPayment, LoopTerms, Spend


def lent_terms(profile: Profile | None, spend: Spend) -> LoopTerms | None:
    """Return the terms of a loop out that `channels.loop_out` judges, or None for any other spend."""
    payment = spend.channel_payment
    return payment.loop if payment and profile and loop_out_rules(profile.channel_rules) else None


def limits_left(profile: Profile | None, wallet: WalletFacts, debts: Debts) -> tuple[int, int]:
    """Return how much more this member may lend, and how much more that may cost, under all files of a policy."""
    left = []
    while profile is not None and loop_out_rules(profile.channel_rules):
        if rule := _own_rule(profile):
            left.append((_open_left(rule, profile, wallet, debts), _fees_left(rule, profile, wallet, debts)))
        profile = profile.base
    return min((lend for lend, _ in left), default=0), min((fees for _, fees in left), default=0)


def _own_rule(profile: Profile) -> LoopOutRule | None:
    return None if profile.channels is None else profile.channels.loop_out


def _open_left(rule: LoopOutRule, profile: Profile, wallet: WalletFacts, debts: Debts) -> int:
    part_sats = 0 if debts.is_incomplete else payments_part(rule.open_sats, profile, wallet)
    return max(0, part_sats - debts.owed_sats)


def _fees_left(rule: LoopOutRule, profile: Profile, wallet: WalletFacts, debts: Debts) -> int:
    used_sats = sum(cost for age_ms, cost in debts.costs if age_ms < rule.fees_window_ms)
    return max(0, payments_part(rule.fees_sats, profile, wallet) - used_sats)


class _Case(Struct, frozen=True):
    rule: LoopOutRule
    profile: Profile
    facts: Facts
    payment: ChannelPayment
    terms: LoopTerms
    debts: Debts


def _terms(case: _Case) -> Findings:
    invoice, facts = case.payment.invoice, case.facts
    if invoice.offer_id or invoice.payee not in case.rule.providers:
        yield Finding(case.rule.line, f"{invoice.payee_name} is not in `loop_out.providers`")
    if case.rule.started_by is not None and facts.initiator not in case.rule.started_by:
        yield Finding(case.rule.line, f"`{facts.initiator}` is not in `loop_out.started_by`")
    if 1_000 * case.terms.sats > invoice.amount_msat:  # a negative cost would refill `fees`
        yield Finding(0, f"the terms promise {sats(case.terms.sats)}, which is more than the invoice")
    if facts.chain is not None:
        if (blocks := case.terms.timeout - facts.chain.tip_height) < MIN_LOOP_BLOCKS:
            yield Finding(0, f"the timeout is {blocks:_} blocks ahead; the minimum is {MIN_LOOP_BLOCKS}")
    elif facts.assumed_tip is None:
        yield Finding(0, f"the timeout cannot be checked, since {facts.no_chain}", lacks_chain=True)


def _fee(case: _Case) -> Findings:
    rule, msat = case.rule, case.payment.invoice.amount_msat
    cost_msat = msat + case.payment.max_fee_msat - 1_000 * case.terms.owed_sats
    costs = f"the loop out may cost {msats(max(0, cost_msat))}"
    if cost_msat > (most_msat := rule.most_cost_msat(msat)):
        yield Finding(rule.line, f"{costs}; the maximum is {msats(most_msat)}")
    left_sats = _fees_left(rule, case.profile, case.facts.wallet, case.debts)
    if case.facts.leaving_sats - case.terms.owed_sats > left_sats:
        window = duration(rule.fees_window_ms)
        yield Finding(rule.line, f"{costs}; this member has {sats(left_sats)} left of `fees` in {window}")


def _open(case: _Case) -> Findings:
    debts, line = case.debts, case.rule.line
    if debts.is_incomplete:
        yield Finding(line, "this member cannot know what earlier loop outs owe; set `loop_out.forgiven`")
    elif case.terms.owed_sats > (left_sats := _open_left(case.rule, case.profile, case.facts.wallet, debts)):
        yield Finding(
            line,
            f"the loop out would owe {sats(case.terms.owed_sats)}; earlier ones owe {sats(debts.owed_sats)}, "
            f"and this member lends {sats(left_sats)} more",
        )


def _as_rule(check: Callable[[_Case], Findings]) -> Check:
    def run(profile: Profile, facts: Facts) -> Findings:
        payment = facts.spend.channel_payment
        if facts.is_loan and payment and payment.loop and (rule := _own_rule(profile)):
            # A replay has no debts. Anywhere else their absence must refuse.
            debts = facts.debts or Debts(is_incomplete=facts.assumed_tip is None)
            yield from check(_Case(rule, profile, facts, payment, payment.loop, debts))

    return run


LOOP_CHECKS = (
    (tags.LOOP_TERMS, _as_rule(_terms)),
    (tags.LOOP_FEE, _as_rule(_fee)),
    (tags.LOOP_OPEN, _as_rule(_open)),
)
