"""The control requests about the cluster's members. The rules of `cluster.admin.control.requests` apply to them."""

from __future__ import annotations

from cluster.admin.control.member_replies import (
    InvitationSent,
    MembersProposal,
    MembersShown,
    RosterStoreCopy,
)
from cluster.admin.control.request_fields import Flag, Hex, Id, Text
from cluster.admin.control.requests import Request


class ListMembers(Request[MembersShown], frozen=True, tag="members"):
    """List the members and the open changes. A coordinator answers this too."""


class ExportMembers(Request[RosterStoreCopy], frozen=True, tag="export-members"):
    """Get every link, proposal and vote. A coordinator answers this too."""


class ImportMembers(Request[MembersShown], frozen=True, tag="import-members"):
    """Store what is new in the text of a members file. It needs no proof, because each item is signed."""

    file: Text


class ProposeMembers(Request[MembersProposal], frozen=True, tag="propose-members"):
    """Propose and approve a change. `edits` is an encoded `Edits`."""

    needs_proof = True
    edits: Hex


class ProposeNodes(Request[MembersProposal], frozen=True, tag="propose-nodes"):
    """Propose and approve a change of nodes. `edits` is an encoded `NodeEdits`.

    On mainnet, `accept_unreviewed` must say that the owner knows that no outsider has reviewed the protocol.
    """

    needs_proof = True
    edits: Hex
    accept_unreviewed: Flag = False


class AnswerMembers(Request[MembersShown], frozen=True, tag="answer-members"):
    """Approve or refuse a change, or withdraw the node's own. Approving needs the owner's proof; no token will do.

    Approving a change of nodes needs `accept_unreviewed` like `ProposeNodes`.
    """

    id: Id
    yes: Flag
    accept_unreviewed: Flag = False


class SuspendMember(Request[MembersShown], frozen=True, tag="suspend-member"):
    """Suspend the party with this identity key at this node. Unlike a freeze, its owner cannot undo that at once."""

    needs_proof = True
    member: Id


class AcknowledgeEpoch(Request[MembersShown], frozen=True, tag="acknowledge-epoch"):
    """Acknowledge the current epoch, which must have this id, although the node has acknowledged a rival."""

    needs_proof = True
    id: Id


class OpenInvitation(Request[InvitationSent], frozen=True, tag="open-invitation"):
    """Ask a coordinator to relay an invitation. It needs no proof, because only a proposal can add anybody."""

    coordinator: Id
    secret: Hex
    inviter_key: Id
    is_further: Flag = False
    """True in a change of nodes, to leave this node's other invitations open."""
