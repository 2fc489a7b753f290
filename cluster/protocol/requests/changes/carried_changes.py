"""Decides whether a waiting looser policy survives another change of the active policy, such as a tightening."""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.requests.changes.policy_changes import rule_of
from policy.comparing.diff import Direction, compare
from policy.profile.profile import Profile

WithEdits = Callable[[str, str, str], str]
"""Merges an old, a waiting and an active text (`cluster.io.settings.carried_edits`). It needs a YAML parser."""

Layers = tuple[str, str]
"""A profile's text, and that of its base."""


def carried(
    old: Layers, waiting: Layers, active: Layers, read: Callable[[str, str], Profile], with_edits: WithEdits
) -> Layers | None:
    """Return the texts to which a change from `old` to `waiting` leads, now that `active` has replaced `old`.

    Return None unless they keep every edit of `active`, and are provably no looser than what was consented to.
    """
    try:
        text, base = map(with_edits, old, waiting, active)
        before, consented, present, merged = (read(*it) for it in (old, waiting, active, (text, base)))
    except ValueError:
        return None
    removed = before.listed_scripts - present.listed_scripts
    if merged.digest == present.digest or not removed.isdisjoint(merged.listed_scripts):
        return None
    if _demands(before) != _demands(present):  # the other devices offer replies by the old rule
        return None
    is_covered = compare(consented, merged).direction in {Direction.SAME, Direction.TIGHTER}
    return (text, base) if is_covered else None


def _demands(profile: Profile) -> tuple[object, ...]:
    rule = rule_of(profile)
    return rule.nodes, rule.people, rule.cooldown_ms, rule.cancel
