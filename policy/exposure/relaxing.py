"""Turns a profile into the variants that a thief may face, settling in his favour what samples cannot test.

The samples have one input, no fee and no chain. A real theft can differ in all of that, so a condition on these is
assumed to turn out as the thief wishes. A loss under the variants is never below the real one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import product

from policy.exposure.places import layers
from policy.profile.profile import Clause, Deny, Profile, Tier, Written
from policy.profile.setting import AMOUNT_KEEP, AMOUNT_SHARE, MIN_BLOCKS

__all__ = ["MAX_SWITCHES", "faces", "unchecked"]

MAX_SWITCHES = 3
"""The maximum number of rules that are analysed both as matching and as not matching."""

_NEVER_VARIED = frozenset({
    "balance_share_up_to", "balance_share_above", "keeps", "confirmations", "coin_age", "tip_within",
    "before", "since",
})  # fmt: skip
"""Conditions on facts that the sample spends lack, or of which they show only one value."""

_FALSE_OF_SAMPLES = frozenset({
    "pays_any", "recipients_above", "inputs_above", "outputs_above", "fee_above", "fee_rate_above", "fee_share_above",
})  # fmt: skip
_TRUE_OF_SAMPLES = frozenset(
    {"recipients_up_to", "inputs_up_to", "outputs_up_to", "fee_up_to", "fee_rate_up_to", "fee_share_up_to"}
)
"""Conditions that a thief could turn the other way with more outputs, more inputs or a higher fee."""

_FLAGS = frozenset({"locked", "carries_data", "bump", "consolidation"})
"""Flags that no sample spend has."""

_ONLY_FEES = frozenset({"bump", "consolidation"})
"""Flags that hold only for a spend that adds nothing but a fee to what leaves the wallet."""

_SETTINGS = (AMOUNT_SHARE, AMOUNT_KEEP, MIN_BLOCKS)


def faces(profile: Profile) -> tuple[tuple[Profile, ...], bool]:
    """Return the variants of `profile` that a thief may face, and True if some were left out.

    A rule that depends on past spending stops matching once its limit is used up, and a thief can avoid some tiers
    on purpose. A later tier then decides. The variants cover both states of each such rule.
    """
    avoidable, profile = set(_avoidable_tiers(profile)), _relaxed(profile)
    rules: tuple[Tier | Deny, ...] = (*profile.tiers, *profile.deny)
    switched = [rule.name for rule in rules if _looks_back(rule) or rule.name in avoidable]
    below = ((profile.base,), False) if profile.base is None else faces(profile.base)
    kept = switched[:MAX_SWITCHES]
    variants = []
    for off in product([False, True], repeat=len(kept)):
        names = {name for name, is_off in zip(kept, off, strict=True) if is_off}
        tiers = tuple(face for tier in profile.tiers for face in _without(tier, names))
        deny = tuple(rule for rule in profile.deny if rule.name not in names or not _backward(rule.clauses))
        variants += [replace(profile, tiers=tiers, deny=deny, base=base) for base in below[0]]
    return tuple(variants), len(switched) > len(kept) or below[1]


def unchecked(profiles: Iterable[Profile]) -> tuple[str, ...]:
    """Return the keys in `profiles` that are assumed not to stop a thief, in alphabetical order."""
    return tuple(sorted({key for p in profiles for layer in layers(p) for key in _unchecked(layer)}))


# Rules that depend on earlier spends.


def _backward(clauses: tuple[Clause, ...]) -> bool:
    return any(clause.key == "velocity" for clause in clauses)


def _looks_back(rule: Tier | Deny) -> bool:
    return _backward(rule.clauses) or (isinstance(rule, Tier) and _backward(rule.unless))


def _without(tier: Tier, names: set[str]) -> Iterator[Tier]:
    if tier.name not in names:
        yield tier
    elif _backward(tier.unless) and not _backward(tier.clauses):
        yield replace(tier, unless=())


# Conditions that the samples cannot test.


def _relaxed(layer: Profile) -> Profile:
    removed: dict[str, Written[int | None]] = {
        setting.key: Written(None) for setting in _SETTINGS if layer.value(setting) is not None
    }
    return replace(
        layer,
        written={**layer.written, **removed},
        deny=tuple(
            replace(rule, unless=_granted(rule.unless)) for rule in layer.deny if not _is_escapable(rule)
        ),
        tiers=tuple(_relaxed_tiers(layer.tiers)),
    )


def _avoidable_tiers(layer: Profile) -> Iterator[str]:
    """Yield the names of the automatic tiers that a thief could skip, to reach a later automatic one."""
    automatic = [tier for tier in layer.tiers if _is_automatic(tier)]
    for tier in automatic[:-1]:
        clauses = (*tier.clauses, *tier.unless)
        if _may_hold(clauses) or _may_fail(clauses):
            yield tier.name


def _unchecked(layer: Profile) -> Iterator[str]:
    yield from (setting.key for setting in _SETTINGS if layer.value(setting) is not None)
    rules: tuple[Deny | Tier, ...] = (*layer.deny, *layer.tiers)
    for rule in rules:
        if isinstance(rule, Tier) and _is_automatic(rule):
            yield from _may_hold((*rule.clauses, *rule.limits)) | _may_fail(rule.unless)
        else:
            yield from _may_hold(rule.unless) | _may_fail(rule.clauses)


def _relaxed_tiers(tiers: Iterable[Tier]) -> Iterator[Tier]:
    for tier in tiers:
        if _is_automatic(tier):
            unless = () if _may_fail(tier.unless) else tier.unless
            yield replace(tier, clauses=_granted(tier.clauses), limits=_granted(tier.limits), unless=unless)
        elif not _is_escapable(tier):
            yield replace(tier, unless=_granted(tier.unless))


def _is_escapable(rule: Deny | Tier) -> bool:
    """Return True if a thief may always keep a restricting rule from applying."""
    return bool(_may_fail(rule.clauses) or (rule.unless and not _granted(rule.unless)))


def _granted(clauses: tuple[Clause, ...]) -> tuple[Clause, ...]:
    """Return the conditions that remain if those that may hold do. A spend of only fees counts as a self-transfer."""
    kept = tuple(clause for clause in clauses if not _may_hold([clause]))
    fees_only = next((clause for clause in clauses if clause.key in _ONLY_FEES and clause.value), None)
    if fees_only is None:
        return kept
    budgets = (clause for clause in kept if clause.key == "velocity")
    return (replace(fees_only, key="round_trip"), *budgets)


def _is_automatic(tier: Tier) -> bool:
    return tier.then.words in {"approve", "wait"}


def _may_hold(clauses: Iterable[Clause]) -> set[str]:
    """Return the keys of the conditions that a thief could make true, although they fail for the samples."""
    keys = _NEVER_VARIED | _FALSE_OF_SAMPLES
    return {clause.key for clause in clauses if clause.key in keys or (clause.key in _FLAGS and clause.value)}


def _may_fail(clauses: Iterable[Clause]) -> set[str]:
    """Return the keys of the conditions that a thief could make false, although they hold for the samples."""
    keys = _NEVER_VARIED | _TRUE_OF_SAMPLES
    return {
        clause.key for clause in clauses if clause.key in keys or (clause.key in _FLAGS and not clause.value)
    }
