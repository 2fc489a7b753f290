"""The fee and amount rules that apply to every spend. They follow the conventions of `policy.judging.rules`."""

from __future__ import annotations

from policy.judging.facts import Facts
from policy.judging.rules import Finding, Findings
from policy.profile import wording
from policy.profile.profile import Profile
from policy.profile.setting import (
    AMOUNT_KEEP,
    AMOUNT_OUTPUT,
    AMOUNT_SENT,
    AMOUNT_SHARE,
    AMOUNT_TOTAL,
    FEE_MAX,
    FEE_MAX_RATE,
    FEE_MAX_SHARE,
    FEE_MIN,
    FEE_MIN_RATE,
    Setting,
)
from policy.profile.wording import sats

# Fee.


def _above(profile: Profile, setting: Setting[int], value: int, what: str) -> Findings:
    limit = profile.value(setting)
    if limit is not None and value > limit:
        yield Finding(profile.line(setting), f"{what} {sats(value)}; the maximum is {sats(limit)}")


def fee_max(profile: Profile, facts: Facts) -> Findings:
    """Require that the fee is not above the maximum."""
    yield from _above(profile, FEE_MAX, facts.spend.fee_sats, "the fee is")


def fee_min(profile: Profile, facts: Facts) -> Findings:
    """Require that the fee is not below the minimum."""
    limit = profile.value(FEE_MIN)
    if limit is not None and facts.spend.fee_sats < limit:
        yield Finding(
            profile.line(FEE_MIN), f"the fee is {sats(facts.spend.fee_sats)}; the minimum is {sats(limit)}"
        )


def fee_rate_max(profile: Profile, facts: Facts) -> Findings:
    """Require that the fee rate is not above the maximum."""
    limit, spend = profile.value(FEE_MAX_RATE), facts.spend
    if limit is not None and spend.fee_sats * 1000 > limit * spend.signed_vsize:
        yield Finding(
            profile.line(FEE_MAX_RATE),
            f"the fee is {wording.fee_words(spend)}; the maximum is {wording.rate(limit)}",
        )


def fee_rate_min(profile: Profile, facts: Facts) -> Findings:
    """Require the minimum fee rate, so that the spend does not stay unconfirmed."""
    limit, spend = profile.value(FEE_MIN_RATE), facts.spend
    if limit is not None and spend.fee_sats * 1000 < limit * spend.most_vsize:
        yield Finding(
            profile.line(FEE_MIN_RATE),
            f"the fee is {wording.fee_words(spend)}; the minimum is {wording.rate(limit)}",
        )


def fee_share(profile: Profile, facts: Facts) -> Findings:
    """Require that the fee is at most the allowed share of the amount sent."""
    limit, spend = profile.value(FEE_MAX_SHARE), facts.spend
    if limit is None:
        return
    sent = bool(spend.outputs_to_others)
    base_sats = spend.sent_sats if sent else spend.change_sats
    if spend.fee_sats * 10_000 > limit * base_sats:
        what = "is sent" if sent else "is returned"
        yield Finding(
            profile.line(FEE_MAX_SHARE),
            f"the fee is {sats(spend.fee_sats)} and {sats(base_sats)} {what}; "
            f"the maximum is {wording.share(limit)}",
        )


# Amount.


def amount_sent(profile: Profile, facts: Facts) -> Findings:
    """Require that the amount sent to others is within the limit per spend."""
    yield from _above(profile, AMOUNT_SENT, facts.spend.sent_sats, "others receive")


def amount_total(profile: Profile, facts: Facts) -> Findings:
    """Require that the amount sent plus the fee is within the limit per spend."""
    yield from _above(profile, AMOUNT_TOTAL, facts.leaving_sats, "the total with the fee is")


def amount_output(profile: Profile, facts: Facts) -> Findings:
    """Require that each output to others is within the limit per output."""
    for output in facts.spend.outputs_to_others:
        yield from _above(profile, AMOUNT_OUTPUT, output.amount_sats, f"output {output.index} carries")


def _balance_sats(profile: Profile, facts: Facts, setting: Setting[int]) -> int | Finding:
    if facts.chain is None:
        return Finding(profile.line(setting), f"the balance is unknown: {facts.no_chain}", lacks_chain=True)
    return facts.chain.balance_sats


def _if_lower_bound(facts: Facts) -> str:
    return " (the balance may be higher)" if facts.chain is not None and facts.chain.is_lower_bound else ""


def amount_share(profile: Profile, facts: Facts) -> Findings:
    """Require that the spend takes at most the allowed share of the wallet's balance."""
    limit = profile.value(AMOUNT_SHARE)
    if limit is None:
        return
    balance = _balance_sats(profile, facts, AMOUNT_SHARE)
    if isinstance(balance, Finding):
        yield balance
    elif facts.leaving_sats * 10_000 > limit * balance:
        yield Finding(
            profile.line(AMOUNT_SHARE),
            f"the spend takes {sats(facts.leaving_sats)} of {sats(balance)}{_if_lower_bound(facts)}; "
            f"the maximum is {wording.share(limit)}",
        )


def amount_keep(profile: Profile, facts: Facts) -> Findings:
    """Require that the minimum balance remains after the spend."""
    limit = profile.value(AMOUNT_KEEP)
    if limit is None:
        return
    balance = _balance_sats(profile, facts, AMOUNT_KEEP)
    if isinstance(balance, Finding):
        yield balance
    elif balance - facts.leaving_sats < limit:
        stays = max(0, balance - facts.leaving_sats)
        yield Finding(
            profile.line(AMOUNT_KEEP),
            f"{sats(stays)} would remain{_if_lower_bound(facts)}; the minimum is {sats(limit)}",
        )
