"""Messages with which nodes monitor each other: heartbeats, and checks that no node's data is an old copy."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Bytes16, Bytes32, Count, Millis, SignedMessage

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

    `lineage` rises each time the owner accepts that the node's records were restored from an old copy. `deeds`
    counts the node's records, except records that only track peers. `tip_height` and `tip_hash` identify the
    newest Bitcoin block (zero without a chain backend). `echoes` acknowledges the other nodes' latest
    heartbeats: one short hash per node in roster order, empty if none arrived.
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
    """A node's start-up query: how many records have peers seen it report? Having fewer now means it lost data."""

    attempt: Count


class HeadReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A peer's reply to HeadAsk. It returns messages that the asker once signed, which state its record count."""

    asker: Bytes32
    asker_boot_id: Bytes16
    statements: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_STATEMENTS)]


class HeadRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's envelope for forwarding a HeadAsk or HeadReply unchanged. `kind` says which is inside."""

    kind: Count
    letter: SignedMessage
