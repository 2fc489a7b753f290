"""The rules for payments through channels. They replace the rules about transactions, and add to all others."""

from __future__ import annotations

from collections.abc import Callable

from policy.judging.facts import Facts
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.loops import LOOP_CHECKS
from policy.judging.registry import RULES, Check
from policy.judging.rules import Finding, Findings
from policy.profile.profile import Profile
from policy.profile.wording import msats, sats, share
from taproot import ChannelPayment

_OF_TRANSACTIONS = frozenset({
    "policy-prevouts", "policy-coins-ours", "policy-coins-once", "policy-sums", "policy-sighash", "policy-annex",
    "policy-version", "policy-locktime", "policy-sequence", "policy-dust", "policy-burn", "policy-inputs",
    "policy-outputs", "policy-size", "policy-change", "policy-change-gap", "policy-coin-frozen", "policy-fee-min",
    "policy-fee-rate-max", "policy-fee-rate-min", "policy-intent-coin",
})  # fmt: skip
"""The rules that a payment is exempt from. An intent needs no coin, since any two quorums share an honest member."""

BUDGETS = frozenset(
    {"policy-blocks-between", *(tag.name for tag in RULES if tag.name.startswith("policy-velocity-"))}
)
"""The rules that a loop out under `channels.loop_out` is exempt from."""

type _PaymentCheck = Callable[[Profile, Facts, ChannelPayment], Findings]


def _allowed(profile: Profile, _facts: Facts, _payment: ChannelPayment) -> Findings:
    if not profile.channel_rules:
        yield Finding(0, "it pays through a channel, and this profile has no `channels` section")


def _unexpired(_profile: Profile, facts: Facts, payment: ChannelPayment) -> Findings:
    if facts.clock is None or facts.clock.in_doubt:
        yield Finding(0, "cannot check an invoice's expiry while this node's clock is untrusted")
    elif payment.invoice.expires_s * 1000 <= facts.clock.now_ms:
        yield Finding(0, "the invoice has expired; ask for a new one")


def _once(_profile: Profile, facts: Facts, payment: ChannelPayment) -> Findings:
    if facts.lockups.get(payment.invoice.payment_hash):
        yield Finding(
            0, "this node has approved another payment or a swap of this invoice, and it has not failed"
        )
    elif facts.book is None or facts.book.forgot(payment.invoice.made_s * 1000):
        yield Finding(0, "this node cannot know whether the invoice was paid before its recovery")


def _fee(profile: Profile, _facts: Facts, payment: ChannelPayment) -> Findings:
    rule, msat = profile.channels, payment.invoice.amount_msat
    if rule is not None and payment.max_fee_msat > (most := rule.payments.most_fee_msat(msat)):
        yield Finding(
            rule.line,
            f"routing may cost {msats(payment.max_fee_msat)}; the maximum for {msats(msat)} is {msats(most)} "
            f"({sats(rule.payments.fee_sats)} plus {share(rule.payments.fee_share)})",
        )


def _expiry(profile: Profile, facts: Facts, payment: ChannelPayment) -> Findings:
    if (rule := profile.channels) is None:
        return
    until = f"the money may stay locked until block {payment.last_block:_}"
    tip = facts.assumed_tip if facts.chain is None else facts.chain.tip_height
    if tip is None:
        yield Finding(rule.line, f"{until}, and {facts.no_chain}", lacks_chain=True)
    elif (blocks := payment.last_block - tip) <= 0:
        yield Finding(0, f"{until}, which has passed")
    elif blocks > rule.payments.blocks:
        yield Finding(
            rule.line, f"{until}, {blocks:_} blocks from now; the maximum is {rule.payments.blocks:_}"
        )


def _as_rule(check: _PaymentCheck) -> Check:
    def run(profile: Profile, facts: Facts) -> Findings:
        assert facts.spend.channel_payment is not None  # only payments get these rules
        return check(profile, facts, facts.spend.channel_payment)

    return run


CHECKS: tuple[tuple[str, Check], ...] = (
    *(
        (tag.name, tag.check)
        for tag in RULES
        if tag.check is not None and tag.group != "swaps" and tag.name not in _OF_TRANSACTIONS
    ),
    (tags.CHANNEL, _as_rule(_allowed)),
    (tags.INVOICE_EXPIRED, _as_rule(_unexpired)),
    (tags.INVOICE_TWICE, _as_rule(_once)),
    (tags.PAYMENT_FEE, _as_rule(_fee)),
    (tags.PAYMENT_EXPIRY, _as_rule(_expiry)),
    *LOOP_CHECKS,
)
"""The tag and the check of each rule that applies to every payment through channels."""
