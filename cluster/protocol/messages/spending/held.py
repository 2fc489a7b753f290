"""Messages with which nodes restore the state of a coordinator that is new or has lost its database.

A node lists its wallets and open requests, and the coordinator asks for the ones it lacks. The coordinator
accepts only data that it can verify.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.spending.signing import MAX_INPUTS, SignerPart
from cluster.protocol.messages.types import MAX_NODES, Ack, Bytes32, Count, SignedMessage, TaskSignatures

MAX_HELD_WALLETS = 64
"""The most wallets in one HeldList message."""

MAX_HELD_REQUESTS = 512
"""The most requests in one HeldList message."""


MAX_HELD_PARTS = 32
"""The most signing sessions of one request that a node resends to a coordinator. The newest are sent."""


class HeldWalletId(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet that a node holds, with the first receive and change indexes that it has not seen used."""

    wallet_id: Bytes32
    next_receive: Count
    next_change: Count


class HeldList(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's inventory of wallets and open signing requests, from which a coordinator can fetch any that it lost."""

    wallets: Annotated[tuple[HeldWalletId, ...], Meta(max_length=MAX_HELD_WALLETS)]
    requests: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_HELD_REQUESTS)]


class HeldAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's request that a node resend the listed wallets and requests, or its inventory if none is
    listed.
    """

    wallets: Annotated[tuple[Bytes32, ...], Meta(max_length=8)]
    requests: Annotated[tuple[Bytes32, ...], Meta(max_length=8)]


class HeldWallet(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet's public data, resent by a node to a coordinator that lacks it.

    `acks` are the receipts that members verified their backups. Until all exist, `acks` is empty and `request`
    holds the client's signed wallet proposal instead.
    """

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(max_length=MAX_NODES)]
    request: Annotated[tuple[SignedMessage, ...], Meta(max_length=1)]


class HeldRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An open signing request, resent by a node to a coordinator that lacks it. It keeps the client's signature."""

    request: SignedMessage


class HeldReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's signed approval or rejection, which a node resends to a coordinator that lacks it."""

    word: SignedMessage


class HeldParts(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An unfinished signing session, resent to a coordinator: all nonces, and the sending node's partial signatures."""

    signers: Annotated[tuple[SignerPart, ...], Meta(max_length=MAX_NODES)]


class HeldFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The final signatures of a completed request, resent so that a coordinator can rebuild the transaction."""

    signatures: Annotated[tuple[TaskSignatures, ...], Meta(max_length=MAX_INPUTS)]
    signers: Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]
