"""Checks that one policy tier is at least as demanding as another in its approvals, delay and required signers."""

from __future__ import annotations

from msgspec.structs import replace

from policy.profile.actions import Action, Ask, Wait
from policy.profile.profile import Tier
from policy.quorum import NO_DEMANDS, Conditions


def at_least_the_action(new: Action, old: Action) -> bool:
    """Return True if every spend that the action `new` would approve is provably approved by `old` too.

    The proof assumes the same grants (the owner's pre-approvals) for both. A grant can replace asking the
    owner, except in an action that explicitly requires both a grant and an approval.
    """
    if new.refuse or new.freeze:
        return True
    if old.refuse or old.freeze or (old.grant and not new.grant):
        return False
    if old.wait is not None and (new.wait is None or not _longer(new.wait, old.wait)):
        return False
    if old.ask is None:
        return True
    new_ask = new.ask or NO_YES
    by_grant = new.grant and not old.grant
    return (by_grant or _of_owner(new_ask, old.ask)) and _of_people(new_ask, old.ask)


NO_YES = Ask(owner=False)
"""An `Ask` that requires no approval."""


def _of_owner(new: Ask, old: Ask) -> bool:
    return not old.owner or (
        new.owner and _no_later(new.within_ms, old.within_ms) and (new.match or not old.match)
    )


def _of_people(new: Ask, old: Ask) -> bool:
    """Return True if `new` needs all the approvers that `old` needs, and nobody loses the right to reject a spend."""
    if not old.people.groups and not old.distinct:
        return True
    roles = {role for role, _ in old.people.groups}
    # Only the named roles can approve or reject. If no role is named, every approver can.
    same_roles = roles == {role for role, _ in new.people.groups}
    return (
        new.people.within(old.people)
        and _no_later(new.within_ms, old.within_ms)
        and (bool(roles) or same_roles)
        and (
            (new.distinct >= old.distinct and same_roles)
            or any(role in roles and count >= old.distinct for role, count in new.people.groups)
        )
    )


def _longer(new: Wait, old: Wait) -> bool:
    return (
        new.delay_ms >= old.delay_ms
        and _no_later(new.expires_ms, old.expires_ms)
        and set(new.cancel) >= set(old.cancel)
    )


def _no_later(new: int | None, old: int | None) -> bool:
    """Return True if `new` is no later than `old`, where None means never."""
    return old is None or (new is not None and new <= old)


def at_least_the_signers(new: Tier, old: Tier) -> bool:
    """Return True if tier `new` demands at least the signers that `old` demands, whatever the request's age."""
    if new.or_after_ms is None or new.quorum is None:
        return at_least_the_quorum(new.quorum, old.quorum)
    later, old_later = replace(new.quorum, roles=()), old.quorum
    if old.quorum is not None and old.or_after_ms is not None and old.or_after_ms <= new.or_after_ms:
        old_later = replace(old.quorum, roles=())
    return at_least_the_quorum(new.quorum, old.quorum) and at_least_the_quorum(later, old_later)


def at_least_the_quorum(new: Conditions | None, old: Conditions | None) -> bool:
    """Return True if every quorum that satisfies `new` provably satisfies `old`."""
    new_rules, old_rules = new or NO_DEMANDS, old or NO_DEMANDS
    return (
        new_rules.need_nodes >= old_rules.need_nodes
        and set(new_rules.roles) >= set(old_rules.roles)
        and all(
            any(never <= larger for larger in new_rules.never_only) or not set(new_rules.roles) <= never
            for never in old_rules.never_only
        )
        and all(
            any(role == other and digests <= named for other, digests in new_rules.policies)
            for role, named in old_rules.policies
        )
    )
