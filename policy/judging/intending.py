"""The rules that require a spend to match an unused payment intent, which a client signed in advance.

The rules apply only if the profile has `intents:`. Each checks one property of the request's intent. If the
intent is missing, only the first rule reports that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from policy.judging.facts import Facts
from policy.judging.intents import Intent
from policy.judging.rules import Finding, Findings
from policy.profile.profile import IntentRule, Profile
from policy.profile.wording import sats, shown


def _demanded(profile: Profile, facts: Facts) -> tuple[IntentRule, Intent] | None:
    """Return the profile's `intents` rule and the request's signed payment intent, or None if either is missing."""
    if profile.intents is None or facts.intent is None:
        return None
    return profile.intents, facts.intent


def intent(profile: Profile, facts: Facts) -> Findings:
    """Require a signed intent, if the profile has `intents`."""
    if profile.intents is not None and facts.intent is None:
        yield Finding(profile.intents.line, "this profile requires a signed intent, and the request has none")


def intent_device(profile: Profile, facts: Facts) -> Findings:
    """Require that a client in the roster signed the intent, and a listed one if the profile lists any."""
    pair = _demanded(profile, facts)
    if pair is None:
        return
    rule, signed = pair
    if not signed.device:
        yield Finding(rule.line, "the intent is not signed by a client in the cluster")
    elif rule.devices and signed.device not in rule.devices:
        named = ", ".join(sorted(rule.devices))
        yield Finding(rule.line, f"the intent is signed by {shown(signed.device)}; allowed devices: {named}")


def intent_match(profile: Profile, facts: Facts) -> Findings:
    """Require that the payments to others match the intent exactly, in scripts and amounts."""
    pair = _demanded(profile, facts)
    if pair is None:
        return
    rule, signed = pair
    pays = Counter((output.payee, output.amount_sats) for output in facts.spend.outputs_to_others)
    if pays != Counter(signed.payments):
        intended = sats(sum(amount for _, amount in signed.payments))
        yield Finding(
            rule.line,
            f"the spend pays {sats(facts.spend.sent_sats)} in {pays.total()} outputs, which does not match the "
            f"intent ({intended} in {len(signed.payments)})",
        )


def intent_fee(profile: Profile, facts: Facts) -> Findings:
    """Require that the fee is not above the intent's maximum."""
    pair = _demanded(profile, facts)
    if pair is not None and facts.spend.fee_sats > pair[1].max_fee_sats:
        max_fee = sats(pair[1].max_fee_sats)
        yield Finding(
            pair[0].line, f"the fee is {sats(facts.spend.fee_sats)}; the intent allows at most {max_fee}"
        )


def intent_coin(profile: Profile, facts: Facts) -> Findings:
    """Require that the spend uses the intent's coin, so that only one spend per intent can confirm."""
    pair = _demanded(profile, facts)
    if pair is not None and pair[1].outpoint not in {coin.outpoint for coin in facts.spend.inputs}:
        yield Finding(pair[0].line, f"the spend does not use the intent's coin, {pair[1].outpoint}")


def intent_expired(profile: Profile, facts: Facts) -> Findings:
    """Require a trusted clock that shows the intent has not expired."""
    pair = _demanded(profile, facts)
    if pair is None:
        return
    rule, signed = pair
    # A trusted policy clock is never behind the wall clock, so checking it alone is enough.
    if facts.clock is None or facts.clock.in_doubt:
        yield Finding(rule.line, "cannot check the intent's expiry while this node's clock is untrusted")
    elif facts.clock.now_ms >= signed.expires_at_ms:
        yield Finding(rule.line, "the intent has expired")


def intent_spent(profile: Profile, facts: Facts) -> Findings:
    """Require that no other spend was signed under this intent."""
    pair = _demanded(profile, facts)
    if pair is None:
        return
    rule, signed = pair
    if facts.book is None or facts.book.forgot(signed.made_at_ms):
        yield Finding(rule.line, "this node cannot know whether the intent was used before its recovery")
        return
    spent_by = facts.book.intent_spent_by(signed.id) or facts.intent_paid_by
    if spent_by is not None and spent_by != facts.spend_id:
        yield Finding(rule.line, f"another spend was signed under this intent: {spent_by.hex()[:16]}")


CHECKS: dict[str, Callable[[Profile, Facts], Findings]] = {
    "intent": intent,
    "intent-device": intent_device,
    "intent-match": intent_match,
    "intent-fee": intent_fee,
    "intent-coin": intent_coin,
    "intent-expired": intent_expired,
    "intent-spent": intent_spent,
}
"""All checks of a signed payment intent, by tag without the `policy-` prefix."""
