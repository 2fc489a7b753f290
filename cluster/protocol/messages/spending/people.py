"""Messages for approvers: their replies to requests, the nodes' receipts, and what an approver's device is shown."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Ack, Bytes32, Code, Count, Millis, SignedMessage

MAX_LISTED_WALLETS = 64
"""The most wallets in one OpenList message."""

MAX_ACKS = 128
"""The most acknowledgements of a wallet, one per member."""


class ApproverReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's approval of a signing request. Only old records have a rejection, which is now a statement.

    `said_at_ms` orders the replies. It is the approver's wall-clock time, and must rise with each reply.
    """

    spend_id: Bytes32
    yes: bool
    said_at_ms: Millis


class PersonRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's signed reply, relayed by the coordinator."""

    word: SignedMessage


class PersonReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's acknowledgement to an approver, repeating the approver's latest stored decision on a transaction."""

    spend_id: Bytes32
    person: Bytes32
    yes: bool
    said_at_ms: Millis


class PassedReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's signed rejection, or the approval that took it back, with the request. Only old records have it."""

    request: SignedMessage
    reply: SignedMessage


class OpenRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A request that an approver may inspect."""

    request_id: Bytes32
    wallet_id: Bytes32
    state: Code


class OpenList(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's index of wallets and of open or recently ended signing requests.

    Only approvers receive the requests. Clients receive just the wallet ids.
    """

    wallets: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_LISTED_WALLETS)]
    requests: Annotated[tuple[OpenRequest, ...], Meta(max_length=512)]


class WalletShown(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet's public data, sent by the coordinator to a client or approver.

    `acks` are receipts that members verified their backups, and an approver gets all of them. The next unused
    address indexes are only the coordinator's claim.
    """

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(min_length=1, max_length=MAX_ACKS)]
    next_receive: Count
    next_change: Count
