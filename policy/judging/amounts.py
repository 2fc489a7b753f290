"""The rules about fee and amount that every spend must keep, written as those of `policy.judging.rules` are."""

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
        yield Finding(profile.line(setting), f"{what} {sats(value)}; the most is {sats(limit)}")


def fee_max(profile: Profile, facts: Facts) -> Findings:
    """The fee is not above a fixed amount."""
    yield from _above(profile, FEE_MAX, facts.spend.fee_sats, "the fee is")


def fee_min(profile: Profile, facts: Facts) -> Findings:
    """The fee is not below a fixed amount."""
    limit = profile.value(FEE_MIN)
    if limit is not None and facts.spend.fee_sats < limit:
        yield Finding(
            profile.line(FEE_MIN), f"the fee is {sats(facts.spend.fee_sats)}; the least is {sats(limit)}"
        )


def fee_rate_max(profile: Profile, facts: Facts) -> Findings:
    """The fee rate is not above the limit."""
    limit, spend = profile.value(FEE_MAX_RATE), facts.spend
    if limit is not None and spend.fee_sats * 1000 > limit * spend.signed_vsize:
        yield Finding(
            profile.line(FEE_MAX_RATE),
            f"the fee is {wording.fee_words(spend)}; the most is {wording.rate(limit)}",
        )


def fee_rate_min(profile: Profile, facts: Facts) -> Findings:
    """The fee rate is not so low that the spend would hang unconfirmed."""
    limit, spend = profile.value(FEE_MIN_RATE), facts.spend
    if limit is not None and spend.fee_sats * 1000 < limit * spend.most_vsize:
        yield Finding(
            profile.line(FEE_MIN_RATE),
            f"the fee is {wording.fee_words(spend)}; the least is {wording.rate(limit)}",
        )


def fee_share(profile: Profile, facts: Facts) -> Findings:
    """The fee is in proportion to what it is paid for."""
    limit, spend = profile.value(FEE_MAX_SHARE), facts.spend
    if limit is None:
        return
    sent = bool(spend.outputs_to_others)
    base_sats = spend.sent_sats if sent else spend.change_sats
    if spend.fee_sats * 10_000 > limit * base_sats:
        what = "is sent" if sent else "comes back"
        yield Finding(
            profile.line(FEE_MAX_SHARE),
            f"the fee is {sats(spend.fee_sats)} where {sats(base_sats)} {what}; the most is {wording.share(limit)}",
        )


# Amount.


def amount_sent(profile: Profile, facts: Facts) -> Findings:
    """Others do not receive more than the limit of one spend."""
    yield from _above(profile, AMOUNT_SENT, facts.spend.sent_sats, "others receive")


def amount_total(profile: Profile, facts: Facts) -> Findings:
    """No more leaves the wallet, fee included, than the limit of one spend."""
    yield from _above(profile, AMOUNT_TOTAL, facts.leaving_sats, "with the fee there leaves")


def amount_output(profile: Profile, facts: Facts) -> Findings:
    """No single output to others carries more than the limit."""
    for output in facts.spend.outputs_to_others:
        yield from _above(profile, AMOUNT_OUTPUT, output.amount_sats, f"output {output.index} carries")


def _balance_sats(profile: Profile, facts: Facts, setting: Setting[int]) -> int | Finding:
    if facts.chain is None:
        return Finding(
            profile.line(setting), "the balance is not known: this node has no source for the chain"
        )
    return facts.chain.balance_sats


def amount_share(profile: Profile, facts: Facts) -> Findings:
    """What leaves is not more than a share of the wallet's balance."""
    limit = profile.value(AMOUNT_SHARE)
    if limit is None:
        return
    balance = _balance_sats(profile, facts, AMOUNT_SHARE)
    if isinstance(balance, Finding):
        yield balance
    elif facts.leaving_sats * 10_000 > limit * balance:
        yield Finding(
            profile.line(AMOUNT_SHARE),
            f"there leaves {sats(facts.leaving_sats)} of {sats(balance)}; the most is {wording.share(limit)}",
        )


def amount_keep(profile: Profile, facts: Facts) -> Findings:
    """Enough stays in the wallet."""
    limit = profile.value(AMOUNT_KEEP)
    if limit is None:
        return
    balance = _balance_sats(profile, facts, AMOUNT_KEEP)
    if isinstance(balance, Finding):
        yield balance
    elif balance - facts.leaving_sats < limit:
        stays = max(0, balance - facts.leaving_sats)
        yield Finding(profile.line(AMOUNT_KEEP), f"there stays {sats(stays)}; the least is {sats(limit)}")
