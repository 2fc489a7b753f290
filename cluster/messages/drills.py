"""Messages of a drill: a test signature that shows that every share still signs and that the client's copy of
the wallet matches the nodes'.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import MAX_NODES, Bytes32, Bytes64, Bytes66, Code, Count, Millis, SignedMessage

MAX_ROUNDS = 32
"""The most signing rounds in one drill. A wallet with one script leaf per quorum needs several rounds to test
every node.
"""


class DrillRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request for a drill (test signature). `copy` is the digest of the client's copy of the wallet.

    The drill id, in the header, commits to the wallet, the client and this body.
    """

    nonce: Bytes32
    said_at_ms: Millis
    copy: Bytes32


class DrillPropose(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's DrillRequest, relayed by the coordinator to start one round of test signing."""

    request: SignedMessage
    round: Count


class DrillNonces(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's public nonce for one round. If the node declines, there is no nonce and `code` gives the reason."""

    round: Count
    code: Code
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(max_length=1)]


class DrillOrder(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's request to sign one test round. `signers` has each signer's DrillNonces, in charter order."""

    round: Count
    signers: Annotated[tuple[SignedMessage, ...], Meta(min_length=1, max_length=MAX_NODES)]


class DrillPsigs(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's partial signature for one test round. `psigs` is empty if the node no longer has the nonce."""

    round: Count
    psigs: Annotated[tuple[Bytes32, ...], Meta(max_length=1)]


class DrillRound(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The participants of one round and their aggregate signature, which the receiver verifies."""

    round: Count
    participants: Annotated[tuple[Count, ...], Meta(min_length=1, max_length=MAX_NODES)]
    signature: Bytes64


class DrillFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The result of a drill (test signature): the signed rounds, and the latest message that the coordinator
    reports from each node that replied.
    """

    rounds: Annotated[tuple[DrillRound, ...], Meta(max_length=MAX_ROUNDS)]
    answers: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)]
    failed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]
