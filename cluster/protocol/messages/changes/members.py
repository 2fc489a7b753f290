"""The message that spreads changes of the roster, and the signed items in it.

Every item carries its own signatures, so anybody may pass it on, also by file.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Ack, Bytes16, Bytes32, Bytes64, Count

MAX_LINKS = 1_024
"""The most roster links of one cluster, rivals included."""

MAX_STATEMENT_BYTES = 16 * 1024

MAX_INVENTORY = 12_000
"""The most items that one message can list."""

MAX_REFUSED = 64
"""The most machines of another release that a coordinator lists."""

MAX_SENT_LINKS = 12
MAX_SENT_STATEMENTS = 256
"""The most items in one message. The rest follows in the next."""


class Statement(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An encoded proposal, vote or step of dealing, signed by the party whose identity key is `author`."""

    author: Bytes32
    body: Annotated[bytes, Meta(max_length=MAX_STATEMENT_BYTES)]
    signature: Bytes64


class NodeSignature(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A signature by a node's identity key."""

    node: Bytes32
    signature: Bytes64


NodeSignatures = Annotated[tuple[NodeSignature, ...], Meta(max_length=MAX_NODES)]


class WalletProof(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet that every node has acknowledged. It shows that fewer than half of the nodes can spend.

    For a wallet that was reshared, it has the later charter, the resharing link as `recovery_data`, and no `acks`.
    """

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(max_length=MAX_NODES)]


class Link(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A change of the roster that counts: `proposal` applied to the epoch `parent`, signed by a quorum of nodes.

    `number` is the new epoch's. `acknowledgements` come from the nodes that have entered it. `wallet` is needed
    only if the signers are not a majority.

    A share link has the same form. Its `proposal` has the key's id as author, a signature of zeros, and as body the
    resharing link, which holds the signatures of the old and new holders.
    """

    parent: Bytes32
    number: Count
    proposal: Statement
    signatures: NodeSignatures
    acknowledgements: NodeSignatures = ()
    wallet: WalletProof | None = None


class Held(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An inventory entry: which link or statement the sender has, and in which version."""

    key: Bytes16
    serial: Count
    version: Bytes16


class OtherRelease(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A machine that a coordinator refuses, and the release that it runs."""

    identity: Bytes32
    release: Count


class Members(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The sender's inventory of links and statements, with those that the addressee lacks.

    `refused` is a coordinator's unverified list of the machines that run another release, and `unnoted` has the
    air-gapped signers from which it has no note. Both are only shown.
    """

    inventory: Annotated[tuple[Held, ...], Meta(max_length=MAX_INVENTORY)]
    links: Annotated[tuple[Link, ...], Meta(max_length=MAX_SENT_LINKS)]
    statements: Annotated[tuple[Statement, ...], Meta(max_length=MAX_SENT_STATEMENTS)]
    wants_reply: bool
    refused: Annotated[tuple[OtherRelease, ...], Meta(max_length=MAX_REFUSED)] = ()
    unnoted: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)] = ()
