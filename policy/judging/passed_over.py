"""Says why a spend that asks or waits did not match the earlier tiers, which would have approved it."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from policy.judging.facts import Facts
from policy.judging.layer import matching_tiers, why_not
from policy.judging.rescuing import is_rescue
from policy.profile.actions import Action
from policy.profile.profile import Profile
from policy.verdict import Judgement, Outcome, Reason

MAX_TIERS = 3
"""The most tiers that are explained."""


def passed_over(judgement: Judgement, profile: Profile, facts: Facts) -> list[Reason]:
    """Return one reason for each earlier tier that approves, or that names no signers. They are for display only."""
    if judgement.outcome not in (Outcome.ASK, Outcome.WAIT) or is_rescue(profile, facts.spend):
        return []
    return list(islice(_reasons(profile, facts, judgement.outcome), MAX_TIERS))


def _reasons(profile: Profile, facts: Facts, outcome: Outcome) -> Iterator[Reason]:
    layer: Profile | None = profile
    while layer is not None:
        deciding = matching_tiers(layer, facts).fitting
        if deciding is not None and deciding.then != Action():
            for tier in layer.tiers[: layer.tiers.index(deciding)]:
                if tier.then == Action() or (deciding.quorum and tier.then.ask and not tier.quorum):
                    yield _reason(
                        why_not(tier, layer, facts), "" if layer is profile else layer.name, outcome
                    )
        layer = layer.base


def _reason(misses: list[Reason], base: str, outcome: Outcome) -> Reason:
    # Waiting for the budget does not help while another condition fails.
    miss = next((miss for miss in misses if miss.tag != "policy-tier-velocity"), misses[0])
    return replace(miss, text=f"{base}: {miss.text}" if base else miss.text, outcome=outcome)
