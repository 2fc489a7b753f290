"""Computes the changes between two profiles, and whether they tighten or loosen the policy.

A tighter policy applies at once and a looser one is delayed, so a change counts as tighter only if
`policy.comparing.strictness` proves it. The overall direction is proved on the whole profiles. Each single
change is rated as if it were the only one.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum

from policy.comparing.edits import edits
from policy.comparing.implying import Effort, TooHard
from policy.comparing.layers import Layers, layers_of
from policy.comparing.proofs import at_least_as_strict_on_proofs
from policy.comparing.strictness import at_least_as_strict, at_least_as_strict_but_for_proofs
from policy.profile.profile import Profile

MAX_STEPS = 3_000_000
"""The step limit (a few seconds) for proving a new profile tighter. Beyond it, the change is delayed as if looser."""

MAX_EDIT_STEPS = 500_000
"""The total step limit for rating each single change as tighter or looser. Those ratings are only displayed."""


class Direction(Enum):
    """The effect of a policy change on strictness. BOTH means mixed, or that neither direction can be proved."""

    SAME = "same"
    TIGHTER = "tighter"
    LOOSER = "looser"
    BOTH = "both"


@dataclass(frozen=True, slots=True)
class Change:
    """One difference between two profiles: its key path, its line in the new file (0 if none) and its
    description.

    `direction` rates this change alone. For a change in a base profile, `line` refers to the base's file.
    """

    direction: Direction
    path: str
    line: int
    text: str


@dataclass(frozen=True, slots=True)
class Diff:
    """A comparison of two profiles: whether the new one is tighter or looser overall, and the individual changes."""

    direction: Direction
    changes: tuple[Change, ...]


def compare(old: Profile | None, new: Profile) -> Diff:
    """Compare two profiles. `old` is None if there was no policy, which refuses everything.

    The result is SAME or TIGHTER only if the new profile provably never judges more permissively, requires no
    less of the quorum, keeps every freeze and notification, and is no easier to change.
    """
    if old is None:
        text = "there was no policy, so everything was refused"
        return Diff(Direction.LOOSER, (Change(Direction.LOOSER, "", 0, text),))
    before, after = layers_of(old), layers_of(new)
    whole, effort = _direction(before, after, Effort(MAX_STEPS)), Effort(MAX_EDIT_STEPS)
    changes = tuple(
        Change(_direction(before, edit.layers, effort), edit.path, edit.line, edit.text)
        for edit in edits(old, new)
    )
    if _eases_only_proofs(before, after):
        changes = (*changes, Change(Direction.LOOSER, "proofs", 0, _EASIER_PROOFS))
    if _joined(change.direction for change in changes) is not whole:
        text = f"taken together, the changes are {_WORDS[whole]}"
        changes = (*changes, Change(whole, "", 0, text))
    return Diff(whole, changes)


def _eases_only_proofs(old: Layers, new: Layers) -> bool:
    """Return True if a change leaves the key `proofs` alone, and is a loosening only by its effect on proofs."""
    is_key_kept = [it.proofs for it in old if it.proofs] == [it.proofs for it in new if it.proofs]
    if not is_key_kept or at_least_as_strict_on_proofs(new, old):
        return False
    try:
        return at_least_as_strict_but_for_proofs(new, old, Effort(MAX_EDIT_STEPS))
    except TooHard:
        return False


_EASIER_PROOFS = "a text would be easier to sign; to stop a tier at once, keep it and write `then: refuse`"

_WORDS = {
    Direction.SAME: "equivalent to the old policy",
    Direction.TIGHTER: "tighter",
    Direction.LOOSER: "looser",
    Direction.BOTH: "neither provably tighter nor provably looser",
}


def _direction(old: Layers, new: Layers, effort: Effort) -> Direction:
    if new == old:
        return Direction.SAME
    return _from_proofs(stricter=_proved(new, old, effort), milder=_proved(old, new, effort))


def _proved(new: Layers, old: Layers, effort: Effort) -> bool:
    """Return True if policy `new` is provably at least as strict as `old`. Return False if the step limit runs out."""
    try:
        effort.spend(1)
        return at_least_as_strict(new, old, effort)
    except TooHard:
        return False


def _from_proofs(*, stricter: bool, milder: bool) -> Direction:
    """Rate a policy change from two proofs: that it loosens nothing (`stricter`) and tightens nothing (`milder`)."""
    if stricter:
        return Direction.SAME if milder else Direction.TIGHTER
    return Direction.LOOSER if milder else Direction.BOTH


def _joined(directions: Iterable[Direction]) -> Direction:
    seen = set(directions)
    return _from_proofs(
        stricter=seen <= {Direction.SAME, Direction.TIGHTER},
        milder=seen <= {Direction.SAME, Direction.LOOSER},
    )
