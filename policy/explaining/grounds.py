"""Traces a reason in a verdict back to the policy file, tier and condition that caused it."""

from __future__ import annotations

from dataclasses import dataclass

from policy.judging.conditions import CONDITIONS
from policy.judging.facts import Facts
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.setting import Setting, Stricter
from policy.verdict import Reason


@dataclass(frozen=True, slots=True)
class Look:
    """The context for advising on one reason in a verdict: the reason, its policy file and the spend's facts."""

    reason: Reason
    profile: Profile
    facts: Facts

    def setting(self, setting: Setting[int]) -> str:
        """Return advice to relax `setting`, such as "raise limits.fee.max (line 12)"."""
        verb = "raise" if setting.stricter is Stricter.LOWER else "lower"
        line = self.profile.line(setting)
        default = self.profile.value(setting)
        where = f"line {line}" if line else f"now {setting.show(default)}, by default"
        return f"{verb} {setting.key} ({where})"

    @property
    def tier(self) -> Tier | None:
        """The policy tier that produced this verdict reason, found by the reason's line number, or None."""
        line = self.reason.line
        for tier in self.profile.tiers:
            clauses = (*tier.clauses, *tier.limits, *tier.unless)
            if line and (tier.line == line or any(clause.line == line for clause in clauses)):
                return (
                    tier
                    if _named(tier, self.reason)
                    else next((other for other in self.profile.tiers if _named(other, self.reason)), tier)
                )
        return None

    @property
    def clause(self) -> Clause | None:
        """The tier's condition or limit that produced this verdict reason, or None."""
        tier = self.tier
        if tier is None:
            return None
        return next(
            (c for c in (*tier.clauses, *tier.limits) if CONDITIONS[c.key].tag == self.reason.tag), None
        )

    @property
    def blind(self) -> str:
        """Advice on fixing a missing or untrusted clock, or "" if the clock is trusted."""
        if self.facts.clock is None:
            return "use a node that has a clock"
        if self.facts.clock.in_doubt:
            return "confirm the clock (`assent clock confirm`), or wait for other nodes to confirm it"
        return ""


def layer_of(reason: Reason, profile: Profile) -> Profile | None:
    """Return which policy file produced `reason`: `profile` or one of its parents. Return None if unsure."""
    candidates = []
    layer: Profile | None = profile
    while layer is not None:
        if any(_named(tier, reason) for tier in layer.tiers) or (
            reason.line and reason.line in _lines(layer)
        ):
            candidates.append(layer)
        layer = layer.base
    return candidates[0] if len(candidates) == 1 else None


def _lines(layer: Profile) -> set[int]:
    """Return the line numbers of a policy file's limits and deny rules, used to tell which file a reason cites."""
    lines = {rule.line for rule in layer.velocity or ()} | {rule.line for rule in layer.deny}
    lines |= {written.line for written in layer.written.values()}
    return lines | {
        layer.receive_only.line,
        layer.leaves.line,
        0 if layer.intents is None else layer.intents.line,
    }


def _named(tier: Tier, reason: Reason) -> bool:
    return f"tier `{tier.name}`" in reason.text
