"""The gateway's `/links` call, from which a phone learns the roster links before it knows the coordinator.

The usual greeting signs the coordinator's key, which a newcomer or a phone that was away may not know yet. This call
takes a fixed proof of membership instead. It gives nothing but links, and each link proves itself.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Annotated

from msgspec import Meta, Struct

from cluster.errors import PeerError, Refused
from cluster.features.pairing.protocol.gateway import answer_to, who_answered
from cluster.protocol.members.copies import copied_links
from cluster.protocol.members.history import History
from cluster.protocol.messages.changes.members import MAX_LINKS, Link
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.roster.roster import digest
from curve import tagged_hash

__all__ = ["LINKS_PATH", "GatewayLinks", "links_answerer", "membership_proof", "read_links"]

LINKS_PATH = "/links"

_CHALLENGE = tagged_hash("assent/door/links")
_MAX_BYTES = 900 * 1024


class GatewayLinks(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The reply: the identity key that the gateway claims for its coordinator, and the links, parents first."""

    coordinator: Bytes32
    links: Annotated[tuple[Link, ...], Meta(max_length=MAX_LINKS)]


def membership_proof(first_roster: bytes, identity: Identity) -> bytes:
    """Return the request. The roster's digest takes the place of a coordinator's key, so it is no valid greeting."""
    return answer_to(_CHALLENGE, digest(first_roster), identity)


def links_answerer(
    history: History, coordinator: bytes, members: Container[bytes]
) -> Callable[[bytes], bytes]:
    """Return the function that answers a request with today's links. It raises Refused unless a member asks."""
    origin = digest(encode(history.first))
    reply = encode(GatewayLinks(coordinator, copied_links(history, _MAX_BYTES)))

    def answer(request: bytes) -> bytes:
        if who_answered(request, _CHALLENGE, origin) not in members:
            raise Refused("this phone is not a member of its cluster", code="not-a-member")
        return reply

    return answer


def read_links(reply: bytes) -> GatewayLinks:
    """Decode the reply without verifying its links. Raise PeerError if it is malformed."""
    try:
        return decode(reply, GatewayLinks)
    except ValueError:
        raise PeerError("cannot read the first device's list of members", code="unreadable-reply") from None
