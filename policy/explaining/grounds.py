"""Traces a reason in a verdict back to the policy file, tier and condition that caused it."""

from __future__ import annotations

from dataclasses import dataclass

from policy.judging.facts import Facts
from policy.judging.when.conditions import CONDITIONS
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
        """The policy tier that produced this verdict reason, or None."""
        return next((tier for tier in self.profile.tiers if _is_about(self.reason, tier)), None)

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
        if any(_is_about(reason, tier) for tier in layer.tiers) or (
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


def _is_about(reason: Reason, tier: Tier) -> bool:
    """A file and its parent can both have a tier of that name, so the line must be the tier's too."""
    lines = {tier.line, *(clause.line for clause in (*tier.clauses, *tier.limits, *tier.unless))}
    return tier.name == reason.tier and reason.line in lines
