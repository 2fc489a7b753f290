"""Answers the control request with which a node's owner asks a coordinator to relay an invitation."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.admin.member_requests import OpenFurtherInvitation, OpenInvitation
from cluster.machine.member_sync import MemberSync
from cluster.messages.codec import encode
from cluster.messages.unsigned import UNSIGNED, FurtherInvite, Invite
from cluster.process.control_socket import Reply
from cluster.transport import Links

__all__ = ["open_invitation"]


def open_invitation(sync: MemberSync, links: Links, request: Mapping[str, object]) -> Reply:
    """Send the request to the coordinator, unless it has not greeted or is too old."""
    is_further = request.get("do") == OpenFurtherInvitation.verb()
    asked = (OpenFurtherInvitation if is_further else OpenInvitation).from_json(request)
    letter = encode((FurtherInvite if is_further else Invite)(asked.secret, asked.inviter_key))
    return {"sent": sync.has_greeted(asked.coordinator) and links.send(asked.coordinator, letter, UNSIGNED)}
