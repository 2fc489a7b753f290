"""Checks the list that `change.payees` names. A proposal adds to it, so only the `pays_only` of tiers may use it."""

from __future__ import annotations

from collections.abc import Iterator

from policy.profile.profile import Profile
from policy.profile.tree import ProfileError, nearest
from policy.profile.values import Destinations, Value
from policy.profile.wording import shown

_PATH = "change.payees"


def check_growing_list(profile: Profile) -> None:
    """Raise ProfileError if `change.payees` names no suitable list, or if another kind of rule uses that list."""
    name, line, base = profile.change.payees, profile.change.line, profile.base
    if name and base is not None and not base.change.payees:
        raise ProfileError(line, _PATH, f"the base profile `{base.name}` lacks this key; write it there too")
    known = {*profile.lists, *(() if base is None else (base.change.payees,))}
    if name and name not in known:
        raise ProfileError(
            line, _PATH, f"`{shown(name, 40)}` is not a list that can grow{nearest(name, known)}"
        )
    for used_line, path, value in _other_uses(profile):
        if isinstance(value, Destinations) and value.grows:
            raise ProfileError(
                used_line,
                path,
                f"uses the list of `{_PATH}`, which only the `pays_only` of a tier may; give this rule another list",
            )


def _other_uses(profile: Profile) -> Iterator[tuple[int, str, Value]]:
    if profile.rescue is not None:
        yield profile.rescue.line, "rescue.to", profile.rescue.to
    for number, rule in enumerate(profile.deny):
        yield from (
            (clause.line, f"deny[{number}]", clause.value) for clause in (*rule.clauses, *rule.unless)
        )
    for number, tier in enumerate(profile.tiers):
        others = (clause for clause in (*tier.clauses, *tier.limits) if clause.key != "pays_only")
        yield from ((clause.line, f"tiers[{number}]", clause.value) for clause in (*others, *tier.unless))
