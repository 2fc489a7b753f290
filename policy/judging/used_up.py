"""Finds out whether only a used-up budget keeps a spend out of an earlier tier. The result is for display."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from policy.budget.book import Book
from policy.budget.used_up import UsedUp
from policy.judging import velocity
from policy.judging.facts import Facts
from policy.judging.layer import matching_tiers
from policy.judging.rescuing import is_rescue
from policy.judging.when.conditions import said_of
from policy.profile.profile import Profile, Tier
from policy.profile.windows import Rolling, Velocity

__all__ = ["restored_budget", "used_up"]


def used_up(profile: Profile, facts: Facts) -> UsedUp | None:
    """Return why the budget of the nearest such tier is used up, or None if no budget raises the spend's tier."""
    if next(profile.windows, None) is None or is_rescue(profile, facts.spend):
        return None
    rule = next(_exceeded(profile, facts), None)
    return None if rule is None else restored_budget(rule, facts) or UsedUp()


def restored_budget(rule: Velocity, facts: Facts) -> UsedUp | None:
    """Return how long `rule` counts as used up because the node is new or was restored, or None if it does not."""
    book, clock, window = facts.book, facts.clock, rule.window
    if book is None or clock is None or book.exhausted_since_ms is None:
        return None
    if not book.is_exhausted(window.start_ms(clock.now_ms, in_doubt=clock.rolls)):
        return None
    if not isinstance(window, Rolling):
        return UsedUp(is_restored=True)
    if book.is_undated:
        return UsedUp(is_restored=True, after_date_ms=window.length_ms)
    return UsedUp(is_restored=True, until_ms=book.exhausted_since_ms + window.length_ms)


def _exceeded(profile: Profile | None, facts: Facts) -> Iterator[Velocity]:
    while profile is not None:
        if (fitting := matching_tiers(profile, facts).fitting) is not None:
            for tier in reversed(profile.tiers[: profile.tiers.index(fitting)]):
                yield from _only_budgets(tier, profile, facts)
        profile = profile.base


def _only_budgets(tier: Tier, profile: Profile, facts: Facts) -> list[Velocity]:
    """Return the budgets that a spend exceeds, if the tier would take it while they were unused."""
    failing = [clause.value for clause in tier.clauses if not said_of(clause, profile, facts).holds]
    rules = [value for value in failing if isinstance(value, Velocity)]
    if len(rules) < len(failing) or tier.then.refuse or tier.then.freeze:
        return []
    unused = replace(facts, book=Book())
    return [] if any(velocity.kept(rule, profile, unused) for rule in rules) else rules
