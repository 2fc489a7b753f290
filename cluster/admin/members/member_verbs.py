"""Answers a node's control requests about the cluster's members. The caller has checked the owner's proof."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.control import member_requests as requests
from cluster.admin.control.end_replies import CATCHING_UP
from cluster.admin.control.member_replies import MemberChange, MembersProposal, MembersShown
from cluster.admin.control.requests import Request
from cluster.admin.members.member_views import AtNode, members_shown
from cluster.admin.policy.policy_ends import catch_up_end
from cluster.errors import UsageError
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.statements import Answer, Edits, NodeEdits
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.spending.offline import LATEST_MS
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.origin import Origin, origin_of
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.members.members import Standing
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import (
    EpochAcknowledged,
    MembersAnswered,
    MembersImported,
    MembersProposed,
    OwnerCommand,
    Suspend,
)

__all__ = ["answer_request", "members_at", "origins_at"]


def members_at(node: Node, judge: Judge, now: Now) -> MembersShown:
    """Return the members and open changes, with this node's suspensions and delays."""
    handler = node.members
    standings = {change.id: handler.standing(change, now) for change in handler.waiting()}
    countdowns = {c.id: handler.countdown(c, standings[c.id], now) for c in handler.waiting()}
    dealing, wall_ms = node.dealing, now.wall_ms
    if handler.is_offline:  # a members file brings no date but those of its countdowns
        said = (said.body for key in standings for said in handler.roster_store.countdowns(key).values())
        wall_ms = max((wall_ms, *(min(one.at_ms, LATEST_MS) for one in said)))
    here = AtNode(
        judge.suspensions.keys,
        standings,
        now.wall_ms,
        handler.counts_delays,
        tuple(dealing.duties()),
        dealing.book,
        countdowns,
        [key for key, noted in node.notes.by_node.items() if noted.note.device is Device.AIR_GAPPED],
    )
    shown = members_shown(handler.roster_store, handler.sync, here, wall_ms=wall_ms)
    changes = (_with_catching_up(it, standings.get(bytes.fromhex(it.id)), node) for it in shown.changes)
    return replace(shown, changes=tuple(changes), unanswered_signers=_unanswered_signers(node))


def _unanswered_signers(node: Node) -> tuple[str, ...]:
    """Name the air-gapped signers that have signed no note under this release. A coordinator can only add names."""
    if node.members.is_offline:
        return ()
    roster, notes = node.roster, node.notes.by_node
    lists = (node.members.sync.unnoted.get(entry.identity, ()) for entry in roster.coordinators)
    unnoted = {key for keys in lists for key in keys if key not in notes}
    outdated = {
        key
        for key, noted in notes.items()
        if noted.note.device is Device.AIR_GAPPED and noted.note.release != RELEASE
    }
    return tuple(entry.name for entry in roster.nodes if entry.identity in unnoted | outdated)


def _with_catching_up(change: MemberChange, standing: Standing | None, node: Node) -> MemberChange:
    """Say so if this node would sign a change now, but may have missed a refusal."""
    if standing is None or not standing.is_behind or standing.answer is not Answer.YES or standing.void:
        return change
    return replace(
        change, waits_for=(*change.waits_for, CATCHING_UP), end=catch_up_end(node, standing.delay.ms)
    )


def origins_at(node: Node) -> list[Origin]:
    """Return the node's finished wallets whose keys can be dealt again."""
    finished = (plan.charter.wallet_id for plan in node.keygen.begun if plan.stage is Stage.COMPLETE)
    channels = node.dealing.channels
    free = (wallet_id for wallet_id in finished if channels is None or not channels.obstacle(wallet_id))
    return [origin for wallet_id in free if (origin := origin_of(node.keygen.wallets[wallet_id]))]


def answer_request(
    node: Node, judge: Judge, request: Request[Any], now: Now, run: Callable[[OwnerCommand], Step]
) -> tuple[Struct, Step | None]:
    """Answer a request about members. `run` gives the node a command."""
    if isinstance(request, requests.ListMembers):  # every status asks this, and needs nothing below
        return members_at(node, judge, now), None
    from cluster.admin.members.member_files import read_members_file, roster_store_copy
    from cluster.admin.members.node_changes import check_acknowledged

    roster_store, step = node.members.roster_store, None
    match request:
        case requests.ExportMembers():
            return roster_store_copy(roster_store, origins_at(node)), None
        case requests.ProposeMembers(encoded):
            return _propose(node, _edits(encoded, Edits), run)
        case requests.ProposeNodes(encoded, is_accepted):
            edits = _edits(encoded, NodeEdits)
            check_acknowledged(roster_store, edits, is_accepted=is_accepted)
            return _propose(node, edits, run)
        case requests.AnswerMembers(proposal_id, yes, is_accepted):
            if yes and (change := roster_store.open.get(proposal_id)):
                check_acknowledged(roster_store, change.body.edits, is_accepted=is_accepted)
            step = run(MembersAnswered(proposal_id, yes))
        case requests.SuspendMember(member):
            step = run(Suspend(member))
        case requests.AcknowledgeEpoch(epoch_id):
            step = run(EpochAcknowledged(epoch_id))
        case requests.ImportMembers(file):
            step = run(MembersImported(read_members_file(file, roster_store)))
    return members_at(node, judge, now), step


def _propose(node: Node, edits: Edits, run: Callable[[OwnerCommand], Step]) -> tuple[MembersProposal, Step]:
    from cluster.admin.members.member_checks import check_proposal

    check_proposal(node.members.roster_store, edits, node.members.waiting())
    step = run(MembersProposed(edits))
    return MembersProposal(node.members.roster_store.proposals[node.me].id.hex()), step


def _edits(encoded: bytes, kind: type[Edits]) -> Edits:
    try:
        return decode(encoded, kind)
    except ValueError:
        raise UsageError("edits must be an encoded change of members", code="invalid-field") from None
