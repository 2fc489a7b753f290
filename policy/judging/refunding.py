"""The way back out of a swap: where the profile does not let a refund pass, the owner's yes does.

The lockup was judged and booked whole. So a refund is judged a second time, by the baseline and the highest fee and
fee rate alone, and the milder judgement counts.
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
    """What a profile says of a spend that may be a refund; `everyday` is what it says of it as of any other."""
    try:
        if everyday.freezes or not facts.spend.is_refund or facts.spend.outputs_to_others:
            return everyday
    except Exception:
        return everyday
    refund = judge(_way(profile), facts)
    asks_alike = everyday.asks_owner and refund.outcome is everyday.outcome is Outcome.ASK
    if refund.outcome > everyday.outcome or asks_alike:
        return everyday
    return structs.replace(refund, policy_digest=profile.digest, notices=everyday.notices)


@lru_cache(maxsize=8)
def _way(profile: Profile) -> Profile:
    lifted: dict[str, Written[int | None]] = {
        one.key: Written(None)
        for one in SETTINGS
        if one.key.startswith("limits.") and one not in (FEE_MAX, FEE_MAX_RATE)
    }
    return replace(
        profile,
        written={**profile.written, **lifted},
        velocity=None,
        deny=(),
        tiers=(_TIER,) if profile.base is None else (),
        intents=None,
        base=None if profile.base is None else _way(profile.base),
    )
