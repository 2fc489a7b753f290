"""Refunds of Lightning swaps, which the owner can approve even if the profile would refuse them.

The transaction that funded the swap was already judged and charged to the budgets in full. A refund is
therefore judged twice: as an ordinary spend, and against only the baseline rules and the maximum fee and fee
rate. The more permissive judgement wins.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache

from msgspec import structs

from policy.judging.facts import Facts
from policy.profile.actions import Action, Ask
from policy.profile.profile import Clause, Profile, Tier, Written
from policy.profile.setting import FEE_MAX, FEE_MAX_RATE, SETTINGS
from policy.verdict import Judgement, Outcome

_TIER = Tier("refund", (Clause("round_trip", True, 0),), (), Action(ask=Ask()), 0)


def with_refund(
    everyday: Judgement, profile: Profile, facts: Facts, judge: Callable[[Profile, Facts], Judgement]
) -> Judgement:
    """Judge a Lightning swap refund again under relaxed rules. Return the milder of that result and `everyday`."""
    try:
        if everyday.freezes or not facts.spend.is_refund or facts.spend.outputs_to_others:
            return everyday
    except Exception:
        return everyday
    refund = judge(_refund_profile(profile), facts)
    asks_alike = everyday.asks_owner and refund.outcome is everyday.outcome is Outcome.ASK
    if refund.outcome > everyday.outcome or asks_alike:
        return everyday
    return structs.replace(refund, policy_digest=profile.digest, notices=everyday.notices)


@lru_cache(maxsize=8)
def _refund_profile(profile: Profile) -> Profile:
    lifted: dict[str, Written[int | None]] = {
        setting.key: Written(None)
        for setting in SETTINGS
        if setting.key.startswith("limits.") and setting not in (FEE_MAX, FEE_MAX_RATE)
    }
    return replace(
        profile,
        written={**profile.written, **lifted},
        velocity=None,
        deny=(),
        tiers=(_TIER,) if profile.base is None else (),
        intents=None,
        base=None if profile.base is None else _refund_profile(profile.base),
    )
