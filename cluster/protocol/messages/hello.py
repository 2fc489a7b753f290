"""The greeting that opens every connection: the sender's versions and the state of its wallets."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.tails import Extensible
from cluster.protocol.messages.types import Bytes32, Code, Count, Millis, Note

MAX_GREETED = 64
"""The most wallets in one Hello message."""


class WalletState(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A greeting's entry for one wallet: its key generation stage, and the digest and version of its active policy."""

    wallet_id: Bytes32
    stage: Code
    policy_digest: Bytes32
    policy_version: Count


class Hello(Extensible, frozen=True):
    """The first message on a connection. It reports the sender's versions, roster hash, records, time and wallets.

    The header's session id is the sender's revision, which says which newer kinds of message it reads. A node that
    was away sets the request id, and a coordinator repeats it once that node has read all that it holds.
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

REVISION = (10).to_bytes(32, "big")
"""The session id in a Hello's header. Release 15 greets with revision 10."""

CATCH_UP_REVISION = 10
"""From this revision on, a coordinator says when a node has caught up, and an approver reads expired announcements."""

OLDEST_REVISION = 9
"""The revision of release 14. A machine that greets with a lower one is refused."""

UPGRADE_ADVICE = "upgrade Assent there and restart it; a cluster that keeps running must go by way of 0.14"


def is_too_old(session_id: bytes) -> bool:
    """Return True if the sender of a Hello with this session id runs a release before 14."""
    return int.from_bytes(session_id, "big") < OLDEST_REVISION


def too_old_text(name: str) -> str:
    """Return the sentence that names a machine of a release before 14, with the way to upgrade it."""
    return f"{name} runs a release older than 0.14 and is refused: {UPGRADE_ADVICE}"
