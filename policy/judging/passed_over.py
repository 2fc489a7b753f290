"""Says why a spend that asks or waits did not match the earlier tiers, which would have approved it."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from policy.budget.book import Book
from policy.budget.used_up import UsedUp
from policy.judging import velocity
from policy.judging.facts import Facts
from policy.judging.layer import matching_tiers, why_not
from policy.judging.rescuing import is_rescue
from policy.judging.when.conditions import said_of
from policy.profile.actions import Action
from policy.profile.profile import Profile, Tier
from policy.profile.windows import Rolling, Velocity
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


# Finds out whether only a used-up budget keeps a spend out of an earlier tier. The result is for display.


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
