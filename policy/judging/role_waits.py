"""Applies `quorum.or_after`: the listed roles must sign, until the request is old enough and none has refused it."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from policy.judging import tags
from policy.judging.deciding import Decided
from policy.judging.facts import Facts
from policy.profile.profile import Tier
from policy.profile.wording import duration, elapsed
from policy.quorum import RoleWait
from policy.verdict import NOT_CAUGHT_UP, Outcome, Reason


def with_role_wait(decided: Decided, tier: Tier, facts: Facts) -> Decided:
    """Add the wait for a tier's roles to its result. `decided` must not demand these roles on its own account."""
    if tier.or_after_ms is None or tier.quorum is None:
        return decided
    age = facts.age
    roles, named = tier.quorum.roles, " and ".join(tier.quorum.roles)

    def says(
        tag: str, text: str, outcome: Outcome = Outcome.APPROVE, *, awaits_catch_up: bool = False
    ) -> Decided:
        reason = Reason(tag, tier.line, f"tier `{tier.name}`: {text}", outcome, awaits_catch_up)
        return replace(decided, reasons=(*decided.reasons, reason))

    if refusing := sorted(age.rejected_by.intersection(roles)):
        return says(tags.QUORUM_REJECTED, f"{refusing[0]} refused this spend", Outcome.REFUSE)
    if refusing := sorted(age.rejected_before.intersection(roles)):
        text = f"{named} must sign, because {refusing[0]} once refused this spend"
        return replace(says(tags.QUORUM_ROLES, text), awaited_roles=roles)
    wait = RoleWait(roles, tier.or_after_ms, age.age_ms, age.is_reported)
    is_over = not wait.left_ms and age.may_end and facts.may_ripen
    waited = f"{elapsed(wait.age_ms)}{' (as reported)' if wait.is_reported else ''}"
    text = f"it has waited {waited} of {duration(wait.delay_ms)} for {named}"
    if is_over:
        return replace(says(tags.WAIT, f"{text}, so others may sign"), role_wait=wait)
    why = "" if wait.left_ms else f", because {NOT_CAUGHT_UP}"
    still = says(
        tags.QUORUM_ROLES,
        f"{text}, who must still be among the signers{why}",
        awaits_catch_up=not wait.left_ms,
    )
    return replace(still, awaited_roles=roles, role_wait=wait)


def next_to_end(decided: Iterable[Decided]) -> RoleWait | None:
    """Return the running wait that ends first, or else one that is over, or None if no tier waits for roles."""
    waits = [result.role_wait for result in decided if result.role_wait is not None]
    return min(waits, key=lambda wait: (not wait.left_ms, wait.left_ms), default=None)
