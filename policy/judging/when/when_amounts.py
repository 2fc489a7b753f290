"""Conditions on a spend's amount and fee."""

from __future__ import annotations

from dataclasses import replace

from policy.judging import velocity
from policy.judging.facts import Facts
from policy.judging.when.condition import (
    CHAIN,
    LIMITS,
    WHEN,
    Condition,
    Said,
    at_least,
    flag,
    measured,
    ordered,
    typed,
)
from policy.profile.profile import Profile
from policy.profile.read_values import Context
from policy.profile.tree import Node
from policy.profile.units import RATE, SATS, SHARE
from policy.profile.values import Value
from policy.profile.windows import Velocity, read_velocity
from policy.profile.wording import sats

_SPEND, _WALLET = "the transaction", "the transaction and this node's own derivation of the wallet's scripts"
_BOOK = "this node's record of what it signed, and its policy clock"


def _sent(_profile: Profile, facts: Facts) -> int:
    return facts.spend.sent_sats


def _total(_profile: Profile, facts: Facts) -> int:
    return facts.leaving_sats


def _each(_profile: Profile, facts: Facts) -> int:
    return max((output.amount_sats for output in facts.spend.outputs_to_others), default=0)


def _fee(_profile: Profile, facts: Facts) -> int:
    return facts.spend.fee_sats


def _rate(_profile: Profile, facts: Facts) -> int | str:
    """Return the fee rate in msat/vB, rounded up so that a rate slightly above a limit does not pass."""
    if facts.spend.channel_payment is not None:
        return 0
    size = facts.spend.signed_vsize
    return -(-facts.spend.fee_sats * 1000 // size) if size > 0 else "the size is not known"


def _fee_share(_profile: Profile, facts: Facts) -> int | str:
    base_sats = facts.spend.sent_sats if facts.spend.outputs_to_others else facts.spend.change_sats
    return -(-facts.spend.fee_sats * 10_000 // base_sats) if base_sats > 0 else "nothing is paid"


def _balance_share(_profile: Profile, facts: Facts) -> int | str:
    if facts.chain is None:
        return facts.no_chain
    balance_sats = facts.chain.balance_sats
    return -(-facts.leaving_sats * 10_000 // balance_sats) if balance_sats > 0 else "the balance is zero"


def _remaining_balance(_profile: Profile, facts: Facts) -> int | str:
    return facts.no_chain if facts.chain is None else max(0, facts.chain.balance_sats - facts.leaving_sats)


def _of_balance(condition: Condition, *, with_more: bool) -> Condition:
    """Make a condition undecidable if hidden deposits could change it. A large enough balance gives `with_more`."""

    def run(value: Value, profile: Profile, facts: Facts) -> Said:
        said = condition.check(value, profile, facts)
        if facts.chain is None or not facts.chain.is_lower_bound or said.holds in {with_more, None}:
            return said
        return Said(None, f"{said.text} (by a lower bound; the balance may be higher)")

    return replace(condition, check=run)


def _bump(_profile: Profile, facts: Facts) -> Said:
    """Check whether the spend only raises the fee of one that this node signed, keeping all its coins and
    payments.

    Every coin must be kept. Otherwise a chain of bumps could drop the original coins, and two versions could
    confirm.
    """
    if facts.book is None:
        return Said(None, "this node has no record of earlier spends")
    booking = facts.booking(0)
    for earlier in facts.book.conflicting(booking.outpoints):
        if (
            not earlier.by_others
            and earlier.spend_id != booking.spend_id
            and set(earlier.outpoints) <= set(booking.outpoints)
            and sorted(earlier.payments) == sorted(booking.payments)
            and earlier.fee_sats < booking.fee_sats
        ):
            return Said(True, f"it raises the fee of an earlier spend from {sats(earlier.fee_sats)}")
    return Said(
        False, "it is not a fee bump (same coins and payments, higher fee) of a spend that this node signed"
    )


def _velocity(rule: Velocity, profile: Profile, facts: Facts) -> Said:
    if facts.clock is None or facts.book is None:
        return Said(None, "this node has no clock or no record of earlier spends")
    text = velocity.kept(rule, profile, facts)
    start_ms = rule.window.start_ms(facts.clock.now_ms, in_doubt=facts.clock.rolls)
    if text is not None and (facts.clock.in_doubt or facts.book.is_exhausted(start_ms)):
        return Said(None, text)  # undecidable here; the rules under `limits:` still refuse
    return Said(text is None, text or "it is within the window's limit")


def _read_velocity(node: Node, context: Context) -> Value:
    return read_velocity(node, context.readers.zone, context.zone, selects_tier=True)


_SHARE_UP_TO, _SHARE_ABOVE = measured(
    "balance_share", SHARE, _balance_share, "the share of the balance spent is",
    "the share of the balance spent is", CHAIN, tags=("policy-balance-share", "policy-balance-share-above"),
)  # fmt: skip
_KEEPS = at_least(
    "keeps", SATS, _remaining_balance, "the remaining balance is", "the remaining balance is", CHAIN,
    tag="policy-balance-after",
)  # fmt: skip

AMOUNTS = (
    *measured(
        "sent", SATS, _sent, "others receive", "others receive", _WALLET,
        tags=("policy-tier-sent", "policy-sent-above"),
    ),
    *measured(
        "total", SATS, _total, "the total with the fee is", "the amount sent plus the fee is", _WALLET,
        tags=("policy-tier-total", "policy-total-above"),
    ),
    *measured(
        "each", SATS, _each, "the largest output to others is", "the largest output to others carries", _WALLET,
        tags=("policy-output-amount", "policy-output-above"),
    ),
    _of_balance(_SHARE_UP_TO, with_more=True),
    _of_balance(_SHARE_ABOVE, with_more=False),
    _of_balance(_KEEPS, with_more=True),
    *measured(
        "fee", SATS, _fee, "the fee is", "the fee is", _SPEND, tags=("policy-tier-fee", "policy-fee-above")
    ),
    *measured(
        "fee_rate", RATE, _rate, "the fee rate is", "the fee rate is", _SPEND,
        tags=("policy-tier-fee-rate", "policy-fee-rate-above"),
    ),
    *measured(
        "fee_share", SHARE, _fee_share, "the fee, as a share of what is sent, is",
        "the fee, as a share of the amount sent (or returned, for a self-transfer), is", _SPEND,
        tags=("policy-tier-fee-share", "policy-fee-share-above"),
    ),
    flag(
        "bump", "policy-bump",
        "it replaces a spend that this node signed: all of its coins, the same payments to others, a higher fee",
        _BOOK, _bump,
    ),
    Condition(
        "velocity", "policy-tier-velocity", "with this spend, the window stays within this node's part of the limit",
        "{window: 24h, sum: 0.1btc}", _BOOK, _read_velocity, typed(Velocity, _velocity),
        ordered(Velocity, Velocity.implies), frozenset({WHEN, LIMITS}),
    ),
)  # fmt: skip
"""The amount conditions, in the order of the reference page."""
