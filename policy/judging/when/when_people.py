"""Conditions on who requested a spend and who approved it."""

from __future__ import annotations

from collections.abc import Iterable

from policy.judging.facts import Facts, PersonSaid
from policy.judging.when.condition import LIMITS, WHEN, Condition, Said, ordered, typed
from policy.profile.actions import Action
from policy.profile.profile import Profile
from policy.profile.read_values import read_people, read_whos
from policy.profile.values import People, Words

_CLIENT = "the signature of the client's request, and the roster"
_REPLIES = "the approvers' signed replies to this spend"


def approvers(facts: Facts, within_ms: int | None = None) -> tuple[PersonSaid, ...]:
    """Return the valid approvals of a spend, one per person. The requester and anyone who rejected do not
    count.

    `within_ms` is an approval's maximum age. If it is set and the clock is untrusted, no approval is valid.
    """
    if unknown(facts) or facts.clock is None or (within_ms is not None and facts.clock.in_doubt):
        return ()
    since_ms = None if within_ms is None else facts.clock.now_ms - within_ms
    excluded = {
        facts.initiator,
        facts.initiator_person,
        *(reply.name for reply in facts.people if not reply.yes),
    }
    approvals: dict[str, PersonSaid] = {}
    for reply in facts.people:
        too_old = since_ms is not None and reply.at_ms < since_ms
        if reply.yes and not too_old and reply.name not in excluded:
            approvals[reply.name] = reply
    return tuple(approvals.values())


def heeds(action: Action, roles: Iterable[str]) -> bool:
    """Return True if a tier with this action refuses a spend that an approver with these roles has rejected."""
    held = set(roles)
    if action.wait is not None and held.intersection(action.wait.cancel):
        return True
    if action.ask is None:
        return False
    asked = {role for role, _ in action.ask.people.groups}
    return bool(held & asked if asked else action.ask.distinct)


def awaited_refusers(action: Action, facts: Facts) -> tuple[str, ...]:
    """Return who must still approve a spend in a tier, because they have rejected another one to its payee.

    The requester's approval lifts their own rejection too, although it never counts towards a tier's number.
    """
    replied = {reply.name for reply in facts.people}
    heeded = (refuser.name for refuser in facts.refusers if heeds(action, refuser.roles))
    return tuple(name for name in dict.fromkeys(heeded) if name not in replied)


def unknown(facts: Facts) -> str:
    """Return what prevents this node from counting a spend's approvals (no clock, unknown requester), or ""."""
    if facts.clock is None:
        return "this node has no clock"
    return "" if facts.initiator else "the requester is unknown, so their own approval cannot be excluded"


def missing(people: People, approved: tuple[PersonSaid, ...]) -> list[str]:
    """Return a text such as "1 of 2 of role treasurer" for each role that lacks approvals."""
    counts = [(role, sum(role in reply.roles for reply in approved), need) for role, need in people.groups]
    return [f"{have} of {need} of role {role}" for role, have, need in counts if have < need]


def _asked_by(wanted: Words, _profile: Profile, facts: Facts) -> Said:
    if not facts.initiator:
        return Said(None, "the requester is unknown")
    return Said(facts.initiator in wanted.words, f"requested by {facts.initiator}; the rule lists {wanted}")


def _asked_by_role(wanted: Words, _profile: Profile, facts: Facts) -> Said:
    if not facts.initiator_person:
        return Said(None, "the requesting client belongs to no known approver")
    hit = sorted(wanted.words & set(facts.initiator_roles))
    return Said(
        bool(hit),
        f"the requester has role {hit[0]}" if hit else f"the requester has none of the roles {wanted}",
    )


def _approved_by(wanted: People, _profile: Profile, facts: Facts) -> Said:
    why = unknown(facts)
    if why:
        return Said(None, why)
    lacking = missing(wanted, approvers(facts))
    return Said(not lacking, f"approved by {'; '.join(lacking)}" if lacking else f"approved by {wanted}")


PEOPLE = (
    Condition(
        "asked_by", "policy-initiator", "the requesting client is one of these", "[laptop]", _CLIENT, read_whos,
        typed(Words, _asked_by), ordered(Words, lambda a, b: a.words <= b.words),
    ),
    Condition(
        "asked_by_role", "policy-initiator-role", "the approver who owns the requesting client has one of these roles",
        "[treasurer]", _CLIENT, read_whos, typed(Words, _asked_by_role),
        ordered(Words, lambda a, b: a.words <= b.words),
    ),
    Condition(
        "approved_by", "policy-approved-by",
        "this many approvers of each role have approved; the requester never counts",
        "{treasurer: 2}", _REPLIES, read_people, typed(People, _approved_by), ordered(People, People.within),
        frozenset({WHEN, LIMITS}),
    ),
)  # fmt: skip
"""The conditions on people, in the order of the reference page."""
