"""Answers the control request with which a node's owner asks a coordinator to relay an invitation."""

from __future__ import annotations

from cluster.admin.control.member_replies import InvitationSent
from cluster.admin.control.member_requests import OpenInvitation
from cluster.io.transport import Links
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.unsigned import UNSIGNED, Invite

__all__ = ["open_invitation"]


def open_invitation(sync: MemberSync, links: Links, asked: OpenInvitation) -> InvitationSent:
    """Send the request to the coordinator, unless it has not greeted."""
    letter = encode(Invite(asked.secret, asked.inviter_key, asked.is_further))
    return InvitationSent(
        sync.has_greeted(asked.coordinator) and links.send(asked.coordinator, letter, UNSIGNED)
    )
