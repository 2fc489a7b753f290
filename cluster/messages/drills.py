"""Messages of a drill, in which a client checks that every share still signs and that its copy of the wallet
matches.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import MAX_NODES, Bytes32, Bytes64, Bytes66, Code, Count, Millis, SignedMessage

MAX_ROUNDS = 32
"""The most rounds in one drill. A wallet with a tree of quorums needs a round per quorum until every node has
signed.
"""


class DrillRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request to drill the wallet in the header. `copy` is the digest of the client's copy of the
    wallet.

    The drill id, in the header, commits to the wallet, the client and this body.
    """

    nonce: Bytes32
    said_at_ms: Millis
    copy: Bytes32


class DrillPropose(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's DrillRequest, relayed by the coordinator to start one round."""

    request: SignedMessage
    round: Count


class DrillNonces(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's public nonce for one round. If the node declines, there is no nonce and `code` gives the reason."""

    round: Count
    code: Code
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(max_length=1)]


class DrillOrder(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The signers of one round, given as their signed DrillNonces in charter order."""

    round: Count
    signers: Annotated[tuple[SignedMessage, ...], Meta(min_length=1, max_length=MAX_NODES)]


class DrillPsigs(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's partial signature of one round's challenge. It is empty if the node no longer has the nonce."""

    round: Count
    psigs: Annotated[tuple[Bytes32, ...], Meta(max_length=1)]


class DrillRound(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The participants of one round and their aggregate signature, which the receiver verifies."""

    round: Count
    participants: Annotated[tuple[Count, ...], Meta(min_length=1, max_length=MAX_NODES)]
    signature: Bytes64


class DrillFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The result of a drill: its rounds, and the latest message (as chosen by the coordinator) of each node
    that replied.
    """

    rounds: Annotated[tuple[DrillRound, ...], Meta(max_length=MAX_ROUNDS)]
    answers: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)]
    failed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]
