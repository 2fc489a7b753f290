"""Records for rollback detection: peers' log heads, untrusted peers, and this node's own quarantine."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.kinds import MAX_NODES, Bytes32, Code, Count, Millis, SignedMessage
from cluster.records.log import Body


class PeerHead(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The most advanced known log head of a peer, with the signed message that states it."""

    node: Bytes32
    lineage: Count
    height: Millis
    deeds: Millis
    letter: SignedMessage


class PeerHeads(Body, frozen=True):
    """The log heads of peers, stored so that a rollback is still detected after either side restarts."""

    heads: Annotated[tuple[PeerHead, ...], Meta(min_length=1, max_length=MAX_NODES)]


class PeerDoubted(Body, frozen=True):
    """A peer's own messages prove that it was cloned or rolled back, so this node does not sign with it."""

    node: Bytes32
    code: Code
    lineage: Count
    newer: SignedMessage
    older: SignedMessage


class PeerTrusted(Body, frozen=True):
    """An untrusted peer is trusted again: this node's owner ordered it, or the peer's owner accepted its rollback."""

    node: Bytes32


class QuarantineRecord(Body, frozen=True):
    """A rollback was detected: this node's log ends at `height`, but had already reached `seen_height`.

    `by` is the peer that proved it, or zeros for the anchor file. `letter` is the proof that a peer supplied: a
    message in which this node signed that height.
    """

    lineage: Count
    height: Millis
    seen_lineage: Count
    seen_height: Millis
    by: Bytes32
    letter: SignedMessage | None


class LineageRecord(Body, frozen=True):
    """A new generation of the record log, numbered `lineage`, begins after an accepted rollback or a restore."""

    lineage: Count
