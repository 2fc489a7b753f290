"""Reads what an unfinished pairing of an earlier release stored: its plan, a server's reply and a signer's answer."""

from __future__ import annotations

from contextlib import suppress

from msgspec import msgpack

from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.roster.roster import Roster


def is_earlier_plan(version: int, roster: Roster) -> bool:
    """Return True for a valid plan of version 1. It differs from today's only in having a single client."""
    return version == 1 and len(roster.clients) == 1


def todays_reply(stored: bytes) -> bytes:
    """Return a pairing server's stored reply as one of this release. Only its first field has changed."""
    with suppress(ValueError):
        return msgpack.encode([RELEASE, *msgpack.decode(stored, type=list[object])[1:]])
    return stored


def todays_answer(stored: bytes) -> bytes:
    """Return an air-gapped signer's stored message as one of this release. The signed bytes stay as they are."""
    said, signature = decode(stored, tuple[bytes, bytes])
    return msgpack.encode([RELEASE, said, signature, b"", b""])
