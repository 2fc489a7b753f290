"""Works out whose approvals the policy asked for.

A node records the tags of its verdict, but not the tier. So this keeps the tiers that the request itself does not
rule out and that fit those tags, and says that an approval counted only if it did under each of them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from assent._device.node_log.entries import Uncounted
from policy.exposure.places import layers
from policy.judging import tags
from policy.judging.facts import Facts, PersonSaid
from policy.judging.rescuing import is_rescue, rescue_way
from policy.judging.when.conditions import said_of
from policy.judging.when.when_people import approvers, heeds, missing
from policy.profile.actions import Ask
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.proof_rule import proof_tier
from policy.profile.values import People

__all__ = ["why_unasked"]

_DECIDABLE = frozenset(
    {
        *("asked_by", "asked_by_role", "approved_by", "by_channel", "script_types", "carries_data"),
        *("fee_up_to", "fee_above", "inputs_up_to", "inputs_above", "outputs_up_to", "outputs_above"),
    }
)
_DECIDABLE_WITH_CHANGE = _DECIDABLE | {
    *("pays_only", "pays_any", "recipients_up_to", "recipients_above", "sent_up_to", "sent_above"),
    *("total_up_to", "total_above", "each_up_to", "each_above", "fee_share_up_to", "fee_share_above"),
}


def why_unasked(
    person: PersonSaid, profile: Profile, facts: Facts, codes: Collection[str], *, knows_change: bool
) -> Uncounted | None:
    """Return why a valid approval played no part in an approving verdict with these codes, or None if it did.

    `facts.refusers` has the approvals that lift a rejection by the same approver.
    """
    decidable = _DECIDABLE_WITH_CHANGE if knows_change else _DECIDABLE
    files = _deciding(profile, facts, codes)
    tiered = [layer for layer in files if layer.tiers]
    asks_people = tags.ASK_PEOPLE in codes
    reasons: list[Uncounted | None] = []
    for layer in tiered:
        tiers = [
            tier for tier in _possible(layer, facts, decidable) if _may_approve(tier, facts, asks_people)
        ]
        if asks_people and len(tiered) == 1:
            tiers = [tier for tier in tiers if _people_asked(tier)]
        by_tier = {_why_under(tier, person, facts) for tier in tiers}
        reasons.append(_agreed(by_tier))
    if None in reasons:
        return None
    denying = (it for layer in files for rule in layer.deny for it in (*rule.clauses, *rule.unless))
    if Uncounted.UNKNOWN_TIER in reasons or _names_role(denying, person):
        return Uncounted.UNKNOWN_TIER
    return next((why for why in reasons if why is not Uncounted.NOT_NEEDED), Uncounted.NOT_NEEDED)


def _deciding(profile: Profile, facts: Facts, codes: Collection[str]) -> list[Profile]:
    """Return the files whose tiers decide a request. The rules for a proof or a rescue take the place of those."""
    if facts.spend.proof is not None:
        return [replace(layer, tiers=(proof_tier(layer),), deny=()) for layer in layers(profile)]
    if tags.ASK in codes and is_rescue(profile, facts.spend):
        profile = rescue_way(profile) or profile
    return list(layers(profile))


def _agreed(reasons: set[Uncounted | None]) -> Uncounted | None:
    if len(reasons) == 1:
        return reasons.pop()
    return Uncounted.UNKNOWN_TIER if None in reasons or not reasons else Uncounted.NOT_NEEDED


def _possible(layer: Profile, facts: Facts, decidable: Collection[str]) -> Iterator[Tier]:
    """Yield the tiers that may have matched, up to the first that certainly did."""

    def results(clauses: Iterable[Clause]) -> set[bool | None]:
        return {said_of(it, layer, facts).holds if it.key in decidable else None for it in clauses}

    for tier in layer.tiers:
        conditions, exceptions = results(tier.clauses), results(tier.unless)
        if False in conditions or exceptions == {True}:
            continue
        yield tier
        if None not in conditions and (not exceptions or False in exceptions):
            return


def _people_asked(tier: Tier) -> Ask | None:
    ask = tier.then.ask
    return ask if ask is not None and (ask.people.groups or ask.distinct) else None


def _counted(ask: Ask, facts: Facts) -> tuple[PersonSaid, ...]:
    return tuple(person for person in approvers(facts, ask.within_ms) if _has_role(ask, person))


def _has_role(ask: Ask, person: PersonSaid) -> bool:
    return not ask.people.groups or any(role in person.roles for role, _ in ask.people.groups)


def _may_approve(tier: Tier, facts: Facts, asks_people: bool) -> bool:
    if tier.then.refuse or tier.then.freeze:
        return False
    if (ask := _people_asked(tier)) is None:
        return True
    counted = _counted(ask, facts)
    return asks_people and len(counted) >= ask.distinct and not missing(ask.people, counted)


def _why_under(tier: Tier, person: PersonSaid, facts: Facts) -> Uncounted | None:
    if person in facts.refusers and heeds(tier.then, person.roles):
        return None
    if person.name == facts.initiator_person:
        return Uncounted.REQUESTER
    if _names_role((*tier.clauses, *tier.limits), person):
        return None
    if (ask := _people_asked(tier)) is None:
        return Uncounted.NOT_NEEDED
    if not _has_role(ask, person):
        return Uncounted.ROLE
    return None if person in _counted(ask, facts) else Uncounted.LAPSED


def _names_role(clauses: Iterable[Clause], person: PersonSaid) -> bool:
    wanted = (clause.value for clause in clauses if isinstance(clause.value, People))
    return any(role in person.roles for people in wanted for role, _ in people.groups)
