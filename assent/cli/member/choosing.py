"""Chooses the open change that `assent member approve` means."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.admin.member_checks import change_with
from cluster.admin.member_replies import MemberChange, MembersShown
from cluster.errors import UsageError

__all__ = ["change_to_approve"]


def change_to_approve(shown: MembersShown, prefix: str) -> MemberChange:
    """Like `change_with`, but without a prefix pass over the changes that need nothing more from this device."""
    if prefix or len(shown.changes) < 2:
        return change_with(shown, prefix)
    left = tuple(change for change in shown.changes if not _is_settled(change, shown.me))
    if not left:
        raise UsageError(
            "no change of members needs this device's approval; `assent member list` shows what they wait for",
            code="unknown-id",
        )
    return change_with(replace(shown, changes=left), "")


def _is_settled(change: MemberChange, me: str) -> bool:
    if change.needs_answer or change.answer == "refused":
        return False
    return change.in_force or me in change.signed
