"""A policy that another device wrote, in words, for an owner who is about to accept it."""

from __future__ import annotations

from msgspec import to_builtins

from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from policy.explaining.prose import explain_profile
from policy.profile.profile import Profile

__all__ = ["policy_sentences"]


def policy_sentences(profile: Profile, text: str) -> dict[str, object]:
    """Return every rule as `sentences`, and all `destinations`. The `text` supplies only their claimed names."""
    return {
        "sentences": [{"part": one.part, "text": one.text} for one in explain_profile(profile)],
        "destinations": to_builtins(list(ChangedDestinations(None, profile, "", text))),
    }
