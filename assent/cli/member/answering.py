"""The dialogues for approving and refusing a change of members, in `assent member` and in the inbox."""

from __future__ import annotations

from msgspec.structs import replace

from assent._device.approving.approvals import hex_prefix
from assent._device.members.reviewing import review
from assent._device.members.voters import Voter, check_changeable
from assent.cli.common.call import Call
from assent.cli.common.owner import confirm
from assent.cli.member.screens import change_text, show_review, warn_if_recovered
from assent.cli.member.voting import acknowledge, compare_fingerprint, report_outcome
from cluster.admin.control.member_replies import MemberChange, MembersShown
from cluster.admin.members.member_checks import change_with
from cluster.errors import Refused, UsageError

__all__ = ["approve_change", "change_prefix", "refuse_change"]


def change_prefix(call: Call, typed_id: str, *, approves: bool, yes: bool = False) -> str:
    """Return a typed id in lower case, or "" for none. Raise UsageError if it is too short."""
    # A proposer could find another change with the same eight digits, and here nobody would read it.
    if approves and len(typed_id) < 16 and (yes or not call.passphrase.asks):
        raise UsageError(
            "without a confirmation, give all 16 digits of the change's ID from `assent member list`",
            code="invalid-id",
        )
    return typed_id and hex_prefix(typed_id, "assent member list")


def approve_change(
    call: Call, voter: Voter, prefix: str, *, words: str, accept_unreviewed: bool, yes: bool
) -> None:
    """Show a change with its effects, check a newcomer's `words`, have it confirmed, and approve it."""
    shown = voter.shown()
    if not any(shown.me in resharing.not_dealt for resharing in shown.resharings):
        check_changeable(shown)  # a node that has left the roster may still have to deal
    change, changes = change_to_approve(shown, prefix), voter.roster_store().open
    call.output.talk(change_text(change, with_advice=False))
    if change.void or (proposal := changes.get(bytes.fromhex(change.id))) is None:
        why = change.void or "it has just been made or withdrawn"
        raise Refused(f"the change cannot be approved, because {why}", code="member-change-void")
    show_review(call.output, review(voter, proposal.body.edits))
    warn_if_recovered(call.output, shown, change.id)
    if change.adds and (words or change.answer != "approved"):
        compare_fingerprint(call, voter, change.id, words)
    voter.accepts_unreviewed = acknowledge(
        call, voter.roster_store(), proposal.body.edits, is_given=accept_unreviewed
    )
    confirm(call, "Approve this change?", "not approved", skip=yes)
    voter.answer(proposal.id, yes=True)
    report_outcome(call, voter, change.id, "approved")


def refuse_change(call: Call, voter: Voter, prefix: str) -> None:
    """Refuse a change, or withdraw this device's own."""
    change = change_with(voter.shown(), prefix)
    voter.answer(bytes.fromhex(change.id), yes=False)
    report_outcome(call, voter, change.id, "withdrawn" if change.own and not change.in_force else "refused")


# Chooses the open change that `assent member approve` means.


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
