"""Records for detecting that this node or a peer was rolled back (restored from an old copy of its data)."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.kinds import MAX_NODES, Bytes32, Code, Count, Millis, SignedMessage
from cluster.protocol.records.log import Body


class PeerHead(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The highest record count that a peer is known to have reached, with the peer's signed message as proof."""

    node: Bytes32
    lineage: Count
    height: Millis
    deeds: Millis
    letter: SignedMessage


class PeerHeads(Body, frozen=True):
    """The peers' latest record counts, saved so that a peer that loses records is noticed even across restarts."""

    heads: Annotated[tuple[PeerHead, ...], Meta(min_length=1, max_length=MAX_NODES)]


class PeerDoubted(Body, frozen=True):
    """A peer's own messages prove that it was cloned or rolled back, so this node does not sign with it."""

    node: Bytes32
    code: Code
    lineage: Count
    newer: SignedMessage
    older: SignedMessage


class PeerTrusted(Body, frozen=True):
    """This node signs again with a peer that it distrusted, after the owner of either node cleared the alarm."""

    node: Bytes32


class QuarantineRecord(Body, frozen=True):
    """This node found that its data is an old copy: it has `height` records, but once had `seen_height`.

    `by` is the peer that proved this, and `letter` is the proof, a message that this node once signed. `by` is
    zeros if the proof was the local anchor file (a separately stored record count).
    """

    lineage: Count
    height: Millis
    seen_lineage: Count
    seen_height: Millis
    by: Bytes32
    letter: SignedMessage | None


class LineageRecord(Body, frozen=True):
    """The record log resumed after a restore. `lineage` is its new generation number, which tells peers so."""

    lineage: Count
