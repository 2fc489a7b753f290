"""Messages of a drill (test signature), which checks every share and the client's copy of the wallet."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import (
    MAX_NODES,
    Bytes32,
    Bytes64,
    Bytes66,
    Code,
    Count,
    Millis,
    SignedMessage,
)

MAX_ROUNDS = 32
"""The most signing rounds in one drill. A wallet with one script leaf per quorum needs several rounds to test
every node.
"""


class DrillRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request that the nodes make a test signature (a drill) to prove that their shares work.

    `copy` hashes the client's wallet data for comparison. The header's id hashes the wallet, client and this
    body.
    """

    nonce: Bytes32
    said_at_ms: Millis
    copy: Bytes32


class DrillPropose(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's DrillRequest, relayed by the coordinator to start one round of test signing."""

    request: SignedMessage
    round: Count


class DrillNonces(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's public nonce for one round of test signing. A node that declines sends only the reason, in `code`."""

    round: Count
    code: Code
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(max_length=1)]


class DrillOrder(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's request for partial test signatures. `signers` holds the DrillNonces, in charter order."""

    round: Count
    signers: Annotated[tuple[SignedMessage, ...], Meta(min_length=1, max_length=MAX_NODES)]


class DrillPsigs(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's partial signature for one test round. `psigs` is empty if the node no longer has the nonce."""

    round: Count
    psigs: Annotated[tuple[Bytes32, ...], Meta(max_length=1)]


class DrillRound(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One completed round of test signing: who signed, and the aggregate signature for the receiver to verify."""

    round: Count
    participants: Annotated[tuple[Count, ...], Meta(min_length=1, max_length=MAX_NODES)]
    signature: Bytes64


class DrillFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's report on a drill (test signature). `answers` has each replying node's latest message."""

    rounds: Annotated[tuple[DrillRound, ...], Meta(max_length=MAX_ROUNDS)]
    answers: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_NODES)]
    failed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]
