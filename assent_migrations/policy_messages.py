"""Reads the signed messages about policy changes that releases up to 15 stored in their records."""

from __future__ import annotations

from cluster.protocol.messages.changes.policies import PolicyChange, PolicyConsent
from cluster.protocol.messages.codec import BadMessage, open_inner, stored_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.changes import ChangeAnnounced, ConsentRecord
from cluster.protocol.requests.changes.policy_changes import Terms
from cluster.protocol.roster.roster import Roster

__all__ = ["announced_in", "consent_in"]


def announced_in(record: ChangeAnnounced) -> tuple[Terms, PolicyChange]:
    """Return the change that a peer announced to a node."""
    message = stored_message(record.letter)
    assert isinstance(message.body, PolicyChange)  # only a coordinator stored other kinds
    return Terms.of(message.header.wallet_id, message.header.sender, message.body), message.body


def consent_in(record: ConsentRecord, roster: Roster, node: bytes) -> tuple[bytes, bytes] | None:
    """Return a change's id and who consented to it, or None unless a member has signed that for this node."""
    try:
        message = open_inner(record.letter, Kind.POLICY_CONSENT)
    except BadMessage:
        return None
    header, body = message.header, message.body
    assert isinstance(body, PolicyConsent)  # guaranteed by the message's kind
    is_member = header.cluster_id == roster.cluster_id and roster.role_of(header.sender) in {"node", "person"}
    return (body.change_id, header.sender) if is_member and body.yes and body.node == node else None
