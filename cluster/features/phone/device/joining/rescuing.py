"""Finds out whether a link leads to a member that runs `assent rescue --listen`."""

from __future__ import annotations

from contextlib import suppress

from cluster.errors import PeerError
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.host import PhoneHost
from cluster.features.phone.device.members import follow
from cluster.features.phone.device.node import PhoneNode

__all__ = ["rescuer_at"]


async def rescuer_at(running: PhoneNode | PhonePerson, world: PhoneHost, where: str) -> bytes:
    """Return the key of the node or client that the gateway claims to be, or b"". Its messages must prove that."""
    with suppress(PeerError):
        claimed = await follow(running, world, where)
        if running.roster.role_of(claimed) in {"node", "client"} and claimed != running.identity.public:
            return claimed
    return b""
