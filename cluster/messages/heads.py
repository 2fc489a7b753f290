"""Messages with which nodes monitor each other: heartbeats, and queries about the heads of their record logs."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import MAX_NODES, Bytes16, Bytes32, Count, Millis, SignedMessage

MAX_WALLETS = 64
"""The most wallets in one heartbeat."""

BEATS_AT_ONCE = 32
"""The most heartbeats relayed in one message."""

MAX_STATEMENTS = 4
"""The most signed log heads that a peer sends back to the node that signed them, one per run of that node."""

TAG_BYTES = 8

Tag = Annotated[bytes, Meta(max_length=TAG_BYTES)]


class WalletBeat(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A heartbeat's entry for one wallet: the digest of the active policy, and whether the node has frozen it."""

    wallet_id: Bytes32
    policy_digest: Bytes32
    frozen: bool


class Heartbeat(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's periodic signed status, relayed to every other node.

    `lineage` increases whenever the owner accepts a rollback of the record log. `deeds` is the number of
    records in that log, excluding those that store peers' log heads. `tip_height` and `tip_hash` give the
    node's view of the blockchain, and are zero without a chain backend. `echoes` has, for each node in roster
    order, a short hash of the latest heartbeat received from that node (or empty bytes).
    """

    lineage: Count
    chain_height: Millis
    chain_head: Bytes32
    deeds: Millis
    clock_ms: Millis
    tip_height: Count
    tip_hash: Bytes32
    wallets: Annotated[tuple[WalletBeat, ...], Meta(max_length=MAX_WALLETS)]
    echoes: Annotated[tuple[Tag, ...], Meta(max_length=MAX_NODES)]


class Beats(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The latest signed heartbeats of other nodes, relayed by a coordinator."""

    beats: Annotated[tuple[SignedMessage, ...], Meta(min_length=1, max_length=BEATS_AT_ONCE)]


class HeadAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A starting node's request that peers return its earlier signed log heights and hashes, to detect a rollback."""

    attempt: Count


class HeadReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A reply to a HeadAsk: the asker's own signed heartbeats and verdicts, which prove how far its record log
    had grown.
    """

    asker: Bytes32
    asker_boot_id: Bytes16
    statements: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_STATEMENTS)]


class HeadRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A log head request or reply, relayed unchanged by a coordinator. `kind` is the kind of the inner message."""

    kind: Count
    letter: SignedMessage
