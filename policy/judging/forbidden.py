"""Finds the outputs whose payees a profile refuses at any amount, so that the rest of a batch can go without them.

Only conditions on the payee count. Any other might turn out in the payee's favour for a payment of its own.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from policy.judging.facts import Facts
from policy.judging.when.conditions import said_of
from policy.profile.profile import Clause, Deny, Profile, Tier

_ON_PAYEE = frozenset({"pays_only", "pays_any", "paid_before", "listed_for", "script_types"})


def forbidden_outputs(profile: Profile, facts: Facts) -> Iterator[int]:
    """Yield the index of each output that the profile or a base would refuse even alone, whatever its amount."""
    for output in facts.spend.outputs_to_others:
        alone = replace(facts, spend=replace(facts.spend, outputs=(output,)))
        if output.script_type != "nulldata" and _is_forbidden(profile, alone):
            yield output.index


def _is_forbidden(profile: Profile, facts: Facts) -> bool:
    if any(_matches(rule, profile, facts) is True for rule in profile.deny):
        return True
    if (profile.tiers or profile.base is None) and not _may_pass_a_tier(profile, facts):
        return True
    return profile.base is not None and _is_forbidden(profile.base, facts)


def _may_pass_a_tier(profile: Profile, facts: Facts) -> bool:
    for tier in profile.tiers:
        matches = _matches(tier, profile, facts)
        refuses = tier.then.refuse or tier.then.freeze or _hold(tier.limits, profile, facts) is False
        if matches is not False and not refuses:
            return True
        if matches is True:
            return False
    return False


def _matches(rule: Deny | Tier, profile: Profile, facts: Facts) -> bool | None:
    """Return whether a rule matches every payment to the payee or none, or None if that depends on more."""
    holds = _hold(rule.clauses, profile, facts)
    exempt = _hold(rule.unless, profile, facts) if rule.unless else False
    if holds is False or exempt is True:
        return False
    return True if holds is True and exempt is False else None


def _hold(clauses: tuple[Clause, ...], profile: Profile, facts: Facts) -> bool | None:
    said = [said_of(clause, profile, facts).holds if clause.key in _ON_PAYEE else None for clause in clauses]
    return False if False in said else None if None in said else True
