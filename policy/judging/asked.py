"""Decides whether a spend counts as asked, so that windows with `counts: unasked` leave it out."""

from __future__ import annotations

from policy.judging.deciding import Decided
from policy.judging.facts import Facts
from policy.profile.profile import Profile, Tier
from policy.profile.windows import Velocity
from policy.verdict import Outcome


def budgets_of(tier: Tier) -> list[Velocity]:
    """Return the windows that bound what a tier signs."""
    return [clause.value for clause in (*tier.clauses, *tier.limits) if isinstance(clause.value, Velocity)]


def has_allowance(layer: Profile) -> bool:
    """Return True if this policy file, apart from its base, has a window with `counts: unasked`."""
    return any(rule.only_unasked for tier in layer.tiers for rule in budgets_of(tier))


def spares_allowance(tier: Tier) -> bool:
    """Return True if the spends that are approved under this tier are left out of the allowances.

    A tier with a budget spares none. Otherwise an owner could put one that asks only them in front of a tier that
    approves. That is a tightening, which needs nobody's consent, and it would add a second budget.
    """
    return tier.then.ask is not None and not budgets_of(tier)


def was_asked(tier: Tier, decided: Decided, facts: Facts) -> bool:
    """Return True if the matching tier of an approved spend demanded an approval of this very spend, and got it."""
    ask, owner = tier.then.ask, facts.owner_said
    if ask is None or not spares_allowance(tier) or decided.grant:
        return False
    if any(reason.outcome is not Outcome.APPROVE for reason in decided.reasons):
        return False  # a fact that raised has refused the spend, and must not be read again
    return not ask.owner or (owner is not None and not owner.unlocked)
