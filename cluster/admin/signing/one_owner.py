"""Recognises a wallet whose devices all belong to one person."""

from __future__ import annotations

from cluster.protocol.roster.roster import Roster
from policy.profile.change_rule import ANY_NODE
from policy.profile.profile import Profile

__all__ = ["has_one_owner"]


def has_one_owner(profile: Profile | None, roster: Roster) -> bool:
    """Return True if there are no approvers, and any node may cancel a loosening that needs nobody's consent."""
    if profile is None or roster.people or profile.base is not None:
        return False
    return ANY_NODE in profile.change.cancel and not profile.change.nodes
