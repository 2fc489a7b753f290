"""Messages that change every node's policy with one proposal: they add a payee, remove one, or change amounts.

A proposal, a reply and a report are statements: their authors sign them for no addressee, and every machine passes
them on unchanged inside `Payees`. The header's request id is the proposal's id.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changed_parts import ChangedParts
from cluster.protocol.messages.types import Bytes16, Bytes32, Code, Count, SignedMessage

MAX_ADDRESSES = 8
MAX_NAME_CHARS = 60

MAX_ENDED = 16
"""The most additions that one removal names."""

MAX_WORDS = 24
"""The most roles, and the most tiers, that a report names."""

MAX_PARTIES = 256
"""The most nodes and approvers whose statements one dossier holds."""

SUSPENDED_BYTES = 7
"""The length of an entry of a receipt's `consents` that names a suspended party."""

MAX_LISTED = 16_384
"""The most dossiers that one message lists."""

MAX_SENT = 64
"""The most dossiers in one message."""

Date = Annotated[int, Meta(ge=0, le=2**43)]
Word = Annotated[str, Meta(min_length=1, max_length=64, pattern=r"^[a-z0-9_-]+\Z")]
Words = Annotated[tuple[Word, ...], Meta(max_length=MAX_WORDS)]
Addresses = Annotated[
    tuple[Annotated[str, Meta(max_length=1_000)], ...], Meta(min_length=1, max_length=MAX_ADDRESSES)
]
Digests = Annotated[tuple[Bytes16, ...], Meta(max_length=MAX_LISTED)]


class PayeeState(StrEnum):
    """The state of a proposal at one node. Only `REMOVED` can follow another end.

    `REMOVED` says that the policy has lost the proposal's effect: an added payee is gone, or a removed one is back.
    """

    PENDING = "pending"
    IN_FORCE = "in-force"
    CANCELLED = "cancelled"
    EXPIRED = "expired"
    NOT_TAKEN = "not-taken"
    REMOVED = "removed"


class PayeeProposal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An owner's or approver's proposal of a payee, which is also their consent. It must take effect before it expires.

    The header names the wallet, or none for the default policies. An address may also be `node:KEY` or a descriptor.
    """

    addresses: Addresses
    name: Annotated[str, Meta(max_length=MAX_NAME_CHARS)]
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


class PayeeRemoval(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An owner's or approver's removal of a payee. It ends the additions with the ids in `ends`, and all older ones.

    The header names the wallet, or none for all policies. After its expiry it counts only on two nodes' reports.
    """

    addresses: Addresses
    name: Annotated[str, Meta(max_length=MAX_NAME_CHARS)]
    ends: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ENDED)]
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


class AmountsProposal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An owner's proposal of other amounts, which is also their consent. It must take effect before it expires.

    The header names the wallet, or none for the default policies.
    """

    parts: ChangedParts
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


Proposal = PayeeProposal | PayeeRemoval | AmountsProposal


class PayeeReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A consent to a proposal, or its cancellation, which is final. It counts at every node."""

    yes: bool


class Demand(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A role of nodes or of approvers whose consent a policy demands, and how many such consents are lacking."""

    role: Word
    of_nodes: bool
    lacking: Count


class PayeeReport(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's receipt for a proposal, or its end there. It can never make another node loosen its policy.

    `why` is a code for an end or a wait, and `by` is who cancelled. `due_ms` is the end of the cooldown, or 0 if that
    is unknown. `cancel` has further roles that may cancel, and `tiers` those that will pay the payee. `consents` has
    the first 8 bytes of each key whose consent is stored. Of two receipts, the one with the higher `serial` counts.
    """

    state: Code
    why: Code = "none"
    by: Bytes32 | None = None
    serial: Annotated[int, Meta(ge=0, le=2**53)] = 0
    due_ms: Date = 0
    needs_owner: bool = False
    demands: Annotated[tuple[Demand, ...], Meta(max_length=MAX_WORDS)] = ()
    cancel: Words = ()
    tiers: Words = ()
    consents: Annotated[tuple[Annotated[bytes, Meta(max_length=8)], ...], Meta(max_length=MAX_PARTIES)] = ()


class PackedDossier(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A proposal with its replies and reports. They travel together, so a cancellation never arrives too early."""

    proposal: SignedMessage
    statements: Annotated[tuple[SignedMessage, ...], Meta(max_length=2 * MAX_PARTIES)]


class Payees(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The dossiers that the addressee lacks. It goes only to a peer that has greeted.

    `holds` has the digests of the sender's dossiers, and `got` those of the addressee's that the sender has read.
    """

    holds: Digests
    got: Digests
    dossiers: Annotated[tuple[PackedDossier, ...], Meta(max_length=MAX_SENT)]
    wants_reply: bool
