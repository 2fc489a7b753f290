"""On the air-gapped signer, review changes of members and suspend members, also without a bundle."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from assent._device.airgap.signer import AirGappedSigner
from assent._device.policies.ready import built_in_policy_texts
from assent.events import Progress
from cluster.admin.control.member_replies import MemberChange, MembersShown
from cluster.admin.end_words import members_at_air_gapped
from cluster.admin.members.member_checks import member_named, parts_among
from cluster.admin.members.member_reviews import ChangeReview, own_policies, review_of
from cluster.admin.members.member_verbs import members_at
from cluster.errors import StateError, UsageError
from cluster.features.airgap.device.members import answer_without_bundle, without_bundle
from cluster.features.airgap.device.owner import Owner
from cluster.features.pairing.newcomer_policies import compared_at
from cluster.protocol.machine.step import Now
from cluster.protocol.members.roster_store import Change
from cluster.signer.node.owner_commands import EpochAcknowledged, NothingToAnswer, Suspend

__all__ = ["acknowledge_epoch", "answer_changes", "members_here", "reviewed", "suspend_members"]


def members_here(signer: AirGappedSigner, now: Now) -> MembersShown:
    """Return the members, and the open changes with what this signer's owner must carry for them."""
    return members_at_air_gapped(members_at(signer.premises.node, signer.premises.judge, now))


def reviewed(signer: AirGappedSigner, change: Change, now: Now) -> tuple[MemberChange, ChangeReview]:
    """Return all that the owner is shown about an open change."""
    node, judge = signer.premises.node, signer.premises.judge
    roster_store, ages_ms = node.members.roster_store, node.members.reported_ages_ms(change)
    shown = next(item for item in members_here(signer, now).changes if item.id == change.id.hex())
    review = review_of(change, roster_store, own_policies(roster_store, judge), ages_ms, now_ms=now.wall_ms)
    return shown, compared_at(node, review, change.body.edits, built_in_policy_texts())


def answer_changes(signer: AirGappedSigner, owner: Owner, progress: Progress) -> MembersShown:
    """Ask the owner about the open changes that are stored here, and return the members."""
    run = answer_without_bundle(signer.premises, owner)
    signer.refresh_backups(progress)
    return members_here(signer, run.now)


def suspend_members(
    signer: AirGappedSigner, names: Sequence[str], on_parts: Callable[[Sequence[str]], None]
) -> MembersShown:
    """Suspend members at this signer, and return the members. Raise UsageError, suspending none, for a wrong name.

    `on_parts` first gets the names of the parties that are suspended with them, if there are any.
    """
    run, judge = without_bundle(signer.premises), signer.premises.judge
    shown = members_at(run.node, judge, run.now)
    members = [member_named(shown, name) for name in names]
    if any(member.name == shown.me for member in members):
        raise UsageError("a node cannot suspend itself; name another member", code="invalid-member-change")
    if parts := [part.name for part in parts_among(shown, members) if not part.suspended]:
        on_parts(parts)
    for member in members:
        run.apply_owner_command(Suspend(bytes.fromhex(member.identity)))
    return members_at(run.node, judge, run.now)


def acknowledge_epoch(signer: AirGappedSigner, confirm: Callable[[MembersShown], None]) -> MembersShown:
    """Acknowledge the current epoch despite an acknowledged rival, unless `confirm` raises. Return the members."""
    run = without_bundle(signer.premises)
    shown = members_here(signer, run.now)
    confirm(shown)
    try:
        run.apply_owner_command(EpochAcknowledged(bytes.fromhex(shown.epoch_id)))
    except NothingToAnswer as error:
        raise StateError(str(error), code="command-not-applicable") from None
    return members_here(signer, run.now)
