"""Judges a spend when the oracles give no fresh view of the chain, or only a lower bound of the balance.

The usual judgement counts every undecidable condition against the spend. This module also finds what holds
whatever the chain says. Only that refuses for good, freezes, or notifies as a match. A spend that only the usual
judgement refuses waits for a fresh view. A lower bound does not improve with time, so there the refusal stands.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from policy.judging import tags
from policy.judging.deciding import Decided
from policy.judging.facts import ChainUnknown, Facts
from policy.judging.layer import Layer, apply_tier, deny_hit, judge_layer, matching_tiers, rule_reasons
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS, said_of
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.verdict import Judgement, Outcome, Reason

_REJECTIONS = frozenset({tags.PERSON_NO, tags.WAIT_CANCELLED, tags.QUORUM_REJECTED})
"""Somebody's rejection ends a request even if the tier that asked for the reply may not match."""


class _Parts(Struct, frozen=True):
    """One file's result: what is `certain`, the rules that the chain would decide, and the notices they might send."""

    certain: Layer
    open_rules: tuple[tuple[int, str, str], ...] = ()
    possible_notices: tuple[str, ...] = ()


def with_uncertain_chain(
    usual: Judgement,
    files: Sequence[tuple[Profile, Facts]],
    merge: Callable[[Sequence[Layer]], Judgement],
) -> Judgement:
    """Correct the `usual` judgement. `files` has the profile and its bases, each with the facts that it may use."""
    parts = [_parts(profile, facts) for profile, facts in files]
    certain, unknown = merge([part.certain for part in parts]), files[0][1].chain_unknown
    # An owner must not miss a spend, or the start of its delay, because somebody silenced the oracles.
    possible = tuple(notice for part in parts for notice in part.possible_notices)
    told = replace(usual, notices=(*certain.notices, *possible), freezes=certain.freezes)
    if unknown is None:
        return told
    if any(reason.outcome is Outcome.REFUSE for reason in certain.reasons):
        return replace(certain, reasons=tuple(r for r in certain.reasons if r.tag != unknown.tag))
    limits = tuple(reason for reason in certain.reasons if reason.tag == unknown.tag)
    rules = [
        (line, text if index == 0 else f"{files[index][0].name}: {text}", tier)
        for index, part in enumerate(parts)
        for line, text, tier in part.open_rules
    ]
    if limits or usual.outcome is Outcome.REFUSE or (rules and unknown.is_pending):
        reasons = (*limits, *_reasons(rules, unknown, Outcome.WAIT))
        if not reasons:  # the usual refusal has another cause
            return replace(told, notices=certain.notices)
        # Nobody is asked and no delay starts, since the chain may yet refuse the spend.
        return Judgement(Outcome.WAIT, reasons, certain.conditions, usual.policy_digest, None, ())
    if usual.outcome is Outcome.APPROVE:
        return told
    if usual.outcome is Outcome.ASK and usual.role_wait is None:
        told = replace(told, notices=certain.notices)
    deciding = tuple(reason for reason in usual.reasons if reason.outcome is usual.outcome)
    added = _reasons(rules, unknown, usual.outcome)
    return replace(told, reasons=(*deciding, *added, *usual.reasons[len(deciding) :]))


def _reasons(
    rules: list[tuple[int, str, str]], unknown: ChainUnknown, outcome: Outcome
) -> tuple[Reason, ...]:
    return tuple(
        Reason(
            unknown.tag, line, f"{rule} needs a fresh view of the chain: {unknown.text}", outcome, tier=tier
        )
        for line, rule, tier in rules
    )


def _parts(profile: Profile, facts: Facts) -> _Parts:
    if profile.oracles is None:
        return _Parts(judge_layer(profile, facts))
    denies, tiers = _denies(profile, facts), _tiers(profile, facts)
    first, second = denies.certain, tiers.certain
    certain = Layer(
        (*rule_reasons(profile, facts), *first.reasons, *second.reasons),
        second.decided,
        (*first.notices, *second.notices),
        first.freezes or second.freezes,
    )
    return _Parts(
        certain,
        (*denies.open_rules, *tiers.open_rules),
        (*denies.possible_notices, *tiers.possible_notices),
    )


def _is_open(clause: Clause, profile: Profile, facts: Facts) -> bool:
    """Return True if a condition on the chain cannot be decided."""
    return CONDITIONS[clause.key].source == CHAIN and said_of(clause, profile, facts).holds is None


def _could_hold(clauses: tuple[Clause, ...], profile: Profile, facts: Facts) -> bool:
    return all(
        said_of(clause, profile, facts).holds or _is_open(clause, profile, facts) for clause in clauses
    )


def _could_miss(rule: Deny | Tier, profile: Profile, facts: Facts) -> bool:
    """Return True if the chain could show that a rule, which may match now, does not."""
    return any(_is_open(clause, profile, facts) for clause in rule.clauses) or (
        bool(rule.unless) and _could_hold(rule.unless, profile, facts)
    )


def _could_match(tier: Tier, profile: Profile, facts: Facts) -> bool:
    """Return True if the chain could show that a tier matches."""
    exceptions = (
        said_of(clause, profile, facts).holds is False or _is_open(clause, profile, facts)
        for clause in tier.unless
    )
    return _could_hold(tier.clauses, profile, facts) and (not tier.unless or any(exceptions))


def _notices(rules: Sequence[Deny | Tier], profile: Profile, verb: str) -> tuple[str, ...]:
    return tuple(f"rule `{rule.name}` of {profile.name} {verb} a spend" for rule in rules if rule.notify)


def _denies(profile: Profile, facts: Facts) -> _Parts:
    hits = [(rule, hit) for rule in profile.deny if (hit := deny_hit(rule, profile, facts)) is not None]
    doubtful = [rule for rule, _ in hits if _could_miss(rule, profile, facts)]
    certain = [(rule, hit) for rule, hit in hits if rule not in doubtful]
    layer = Layer(
        tuple(Reason(tags.DENY, rule.line, hit.text, Outcome.REFUSE) for rule, hit in certain),
        (),
        _notices([rule for rule, _ in certain], profile, "matched"),
        any(rule.freeze and hit.surely for rule, hit in certain),
    )
    open_rules = tuple((rule.line, f"rule `{rule.name}`", "") for rule in doubtful)
    return _Parts(layer, open_rules, _notices(doubtful, profile, "may have matched"))


def _tiers(profile: Profile, facts: Facts) -> _Parts:
    found = matching_tiers(profile, facts)
    tiers = [*found.undecided, *([] if found.fitting is None else [found.fitting])]
    limited = [tier for tier in tiers if any(_is_open(limit, profile, facts) for limit in tier.limits)]
    doubtful = [
        tier
        for tier in found.undecided
        if any(_is_open(clause, profile, facts) for clause in (*tier.clauses, *tier.unless))
    ]
    results = [apply_tier(_without_open_limits(tier, profile, facts), profile, facts) for tier in tiers]
    if not doubtful or (found.fitting is not None and _are_alike(tiers, results)):
        # Only the fitting tier can freeze or notify, as in the usual judgement.
        notices = _notices([] if found.fitting is None else [found.fitting], profile, "matched")
        freezes = found.fitting is not None and results[-1].freezes
        return _Parts(Layer(found.missed, tuple(results), notices, freezes), _named(limited))
    refusals = [r for result in results for r in result.reasons if r.outcome is Outcome.REFUSE]
    if _could_pass(tiers, results, profile, facts):
        reasons = tuple(reason for reason in refusals if reason.tag in _REJECTIONS)
    else:
        reasons = (*refusals, *found.missed)
    named = _named([tier for tier in tiers if tier in doubtful or tier in limited])
    return _Parts(Layer(reasons), named, _notices(tiers, profile, "may have matched"))


def _named(tiers: list[Tier]) -> tuple[tuple[int, str, str], ...]:
    return tuple((tier.line, f"tier `{tier.name}`", tier.name) for tier in tiers)


def _without_open_limits(tier: Tier, profile: Profile, facts: Facts) -> Tier:
    limits = tuple(limit for limit in tier.limits if not _is_open(limit, profile, facts))
    return dataclasses.replace(tier, limits=limits)


def _refuses(result: Decided) -> bool:
    return any(reason.outcome is Outcome.REFUSE for reason in result.reasons)


def _are_alike(tiers: list[Tier], results: list[Decided]) -> bool:
    """Return True if it makes no difference which of these tiers matches."""
    effects = [
        (tier.then, tier.quorum, tier.or_after_ms, tier.unlocked, tier.notify and tier.name, _refuses(result))
        for tier, result in zip(tiers, results, strict=True)
    ]
    return all(effect == effects[0] for effect in effects)


def _could_pass(tiers: list[Tier], results: list[Decided], profile: Profile, facts: Facts) -> bool:
    """Return True if the chain could select one of these tiers that does not refuse."""
    for tier, result in zip(tiers, results, strict=True):
        if not _refuses(result):
            if _could_match(tier, profile, facts):
                return True
        elif not _could_miss(tier, profile, facts):
            return False
    return False
