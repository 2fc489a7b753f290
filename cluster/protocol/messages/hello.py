"""The greeting that opens every connection: the sender's versions, its wallets, and its query to catch up."""

from __future__ import annotations

from collections.abc import Collection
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


PREFIX_BYTES = 4
"""How much of each id is listed. A collision can only make a node wait."""

MAX_LISTED = 28
"""The most ids in one list."""

Prefixes = Annotated[bytes, Meta(max_length=PREFIX_BYTES * MAX_LISTED)] | None
"""The starts of some ids, or None if there are too many to list."""


class CatchUpQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's query to catch up, with its pending policy changes.

    The list is part of the query, so a coordinator never has to infer it from messages that can be lost.
    A node that has none asks by the request id of its `Hello`.
    """

    changes: Prefixes = b""


def prefixes_of(ids: Collection[bytes]) -> Prefixes:
    """Return the list of these ids."""
    return b"".join(key[:PREFIX_BYTES] for key in ids) if len(ids) <= MAX_LISTED else None


def may_include(prefixes: Prefixes, key: bytes) -> bool:
    """Return False if an id is surely not among those of a list."""
    if prefixes is None:
        return True
    starts = range(0, len(prefixes), PREFIX_BYTES)
    return any(prefixes.startswith(key[:PREFIX_BYTES], start) for start in starts)
