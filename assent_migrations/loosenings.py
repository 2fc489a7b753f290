"""Tells the audit which stored policy changes needed no consents when they were made."""

from __future__ import annotations

from policy.comparing.diff import MAX_STEPS
from policy.comparing.implying import Effort, TooHard
from policy.comparing.layers import layers_of
from policy.comparing.strictness import at_least_as_strict_but_for_proofs
from policy.profile.profile import Profile

__all__ = ["was_tighter_before_proofs"]


def was_tighter_before_proofs(old: Profile, new: Profile) -> bool:
    """Return True if a change only eases proofs, and can be from before release 15. No log names its release."""
    before, after = layers_of(old), layers_of(new)
    if any(layer.proofs is not None for layer in (*before, *after)):
        return False
    try:
        return at_least_as_strict_but_for_proofs(after, before, Effort(MAX_STEPS))
    except TooHard:
        return False
