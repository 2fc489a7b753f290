"""The greeting that opens every connection: the sender's versions, its wallets, and its query to catch up."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.types import Bytes32, Code, Count, Millis, Note

MAX_GREETED = 64
"""The most wallets in one Hello message."""


class WalletState(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A greeting's entry for one wallet: its key generation stage, and the digest and version of its active policy."""

    wallet_id: Bytes32
    stage: Code
    policy_digest: Bytes32
    policy_version: Count


class Hello(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The first message on a connection. It reports the sender's versions, roster hash, records, time and wallets.

    The header's session id is the sender's release. A node that was away sets the request id, and a coordinator
    repeats it once that node has read all that it holds.
    """

    protocol: Count
    schemes: Annotated[tuple[Note, ...], Meta(max_length=8)]
    roster_digest: Bytes32
    chain_height: Millis
    chain_head: Bytes32
    clock_ms: Millis
    wallets: Annotated[tuple[WalletState, ...], Meta(max_length=MAX_GREETED)]


RESTART_EVERY_MS = 1_000
"""A peer's restarts are acted on at most once in this interval, because each one causes all state to be resent."""

RELEASE_ID = RELEASE.to_bytes(32, "big")
"""The session id in the header of this program's `Hello`."""

GREET_BACK = b"\xff" * 32
"""The request id of a `Hello` with which a coordinator asks for the peer's."""

MAX_RELEASE = 65_535


def release_in(session_id: bytes) -> int:
    """Return the release that the session id of a `Hello` states."""
    return min(int.from_bytes(session_id, "big"), MAX_RELEASE)
