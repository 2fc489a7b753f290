"""Proposals to change the roster and votes on them, and how they and roster links are signed.

Every signature covers the digest of the first roster, so it is useless in another cluster.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct
from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from cluster.protocol.members.dealing_statements import Dealing
from cluster.protocol.messages.changes.members import NodeSignature, Statement
from cluster.protocol.messages.codec import Identity, encode
from cluster.protocol.messages.types import MAX_NODES, Bytes32, Bytes64, Count, Millis
from cluster.protocol.roster.roster import MAX_ROLES, Name, NameOrNone, NodeEntry
from cluster.protocol.wallets.origin import Origin
from curve import tagged_hash

MAX_EDITS = 16
"""The most parties that one proposal may add, remove or resume, each."""

MAX_RESHARED = 64
"""The most wallets that one proposal may deal again. Fewer fit into a statement if they have many members."""

MAX_SERIAL = 2**31 - 1

REPORT_EVERY_MS = 3_600_000
"""How often a node reports a proposal's age, and renews its countdown."""

TOLERANCE_MS = 300_000
"""A countdown is renewed if it is wrong by more than this, and may arrive so much later than expected."""

MAX_MISSING = 8
MAX_MISSING_LETTERS = 200
"""The most missing approvals that a countdown names, and the length of each."""

STATEMENT = b"assent/members/statement/v1\x00"
LINK = b"assent/members/link/v1\x00"
ACKNOWLEDGEMENT = b"assent/members/acknowledgement/v1\x00"
"""The prefixes of signed bytes. They differ from a message's, so an unlocked terminal cannot sign these."""

MemberKind = Literal["person", "client", "viewer", "coordinator"]

OneWallet = tuple[str, bytes]
"""A channel wallet's name, and the digest of its first charter."""

Keys = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_EDITS)]


class Member(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A party that holds no share. Only a person has `roles`, a client a `person`, and a coordinator an `endpoint`.

    `replaces` is the identity key of the party whose place it takes, or None. `receives_for` makes a viewer a receiver,
    which sees only that wallet and may ask its host for unstored invoices.
    """

    kind: MemberKind
    name: Name
    identity: Bytes32
    transport: Bytes32
    roles: Annotated[tuple[Name, ...], Meta(max_length=MAX_ROLES)] = ()
    person: NameOrNone = ""
    endpoint: Annotated[str, Meta(max_length=255)] = ""
    replaces: Bytes32 | None = None
    receives_for: OneWallet | None = None

    @property
    def role(self) -> str:
        """Its `kind`, or `receiver`."""
        return "receiver" if self.receives_for else self.kind


class NewNode(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node that joins, the digest of the policy that it starts with, and the node whose place it takes, if any."""

    entry: NodeEntry
    policy: Bytes32
    replaces: Bytes32 | None = None


class Resharing(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A wallet whose key is to be dealt again. `t` is its new threshold, or 0 to keep it."""

    origin: Origin
    t: Count = 0


class Edits(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a proposal changes. A replaced party is also listed in `removed`.

    `resumed` ends suspensions, and goes with no other edit. `spares` names the nodes that are said to be switched
    off or air-gapped, so that the short delay does not wait for their receipts.
    """

    added: Annotated[tuple[Member, ...], Meta(max_length=MAX_EDITS)] = ()
    removed: Keys = ()
    resumed: Keys = ()
    spares: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)] = ()

    @property
    def nodes(self) -> tuple[NewNode, ...]:
        """The nodes that join. Like the properties below, it is empty unless these are `NodeEdits`."""
        return ()

    @property
    def lost(self) -> tuple[bytes, ...]:
        """The removed nodes that are gone for good."""
        return ()

    @property
    def stolen(self) -> tuple[bytes, ...]:
        """The removed nodes that somebody else may have."""
        return ()

    @property
    def renewed(self) -> tuple[bytes, ...]:
        """The removed nodes that come back with a new seed phrase, and deal until then."""
        return ()

    @property
    def wallets(self) -> tuple[Resharing, ...]:
        """The wallets whose keys are dealt again."""
        return ()

    @property
    def number(self) -> int:
        """A number above that of every earlier change of nodes, finished or not."""
        return 0


class NodeEdits(Edits, frozen=True):
    """Edits that also add or remove nodes, or deal new shares. A node that leaves is listed in `removed`."""

    nodes: Annotated[tuple[NewNode, ...], Meta(max_length=MAX_EDITS)] = ()
    lost: Keys = ()
    stolen: Keys = ()
    renewed: Keys = ()
    wallets: Annotated[tuple[Resharing, ...], Meta(max_length=MAX_RESHARED)] = ()
    number: Count = 0


NO_EDITS = Edits()


class Proposal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=1):
    """A node's or approver's one open change. A higher `serial` replaces it, and empty `edits` withdraw it.

    It names no epoch, so other changes neither stop nor restart it.
    """

    serial: Count
    edits: Edits


class NodeProposal(Proposal, frozen=True, tag=3):
    """A proposal that concerns nodes."""

    edits: NodeEdits


def proposal_of(serial: int, edits: Edits) -> Proposal:
    """Return the kind of proposal that can hold these edits."""
    return NodeProposal(serial, edits) if isinstance(edits, NodeEdits) else Proposal(serial, edits)


class Answer(IntEnum):
    """What a node's owner or an approver says about a proposal."""

    NONE = 0
    YES = 1
    NO = 2


class Endorsement(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's signature on the link that applies a proposal to the epoch `parent`."""

    parent: Bytes32
    signature: Bytes64


class Vote(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=2):
    """A node's or approver's position on a proposal. A higher `serial` replaces it.

    A node's vote is also its receipt, and `age_ms` is how long it has known the proposal.
    """

    serial: Count
    proposal_id: Bytes32
    answer: Answer
    age_ms: Millis = 0
    endorsement: Endorsement | None = None


class Timing(IntEnum):
    """Which time counts towards a node's delay."""

    RUNNING = 0
    """Only the time that the node runs."""
    CALENDAR = 1
    """Its downtime too, because enough peers are on to confirm its clock."""
    ASKS = 2
    """None: the owner of a phone or an air-gapped signer approves again after the delay."""


NodeKeys = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NODES)]
_Length = Annotated[int, Meta(ge=0, le=2**42)]
_Missing = Annotated[str, Meta(max_length=MAX_MISSING_LETTERS)]


class Countdown(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=10):
    """A node's forecast of its own delay for a proposal, for display only.

    Attributes:
        at_ms: the wall time at which the proposal had the age `age_ms` there, or 0 if the node knows no date.
        is_void: True if the node will not sign at all.
        delay_ms: the age at which it expects to sign.
        short_ms: that age without the reasons in `awaited`, `refused` and `missing`.
        long_ms: that age if one of them lasts.
        awaited: the nodes whose silence it waits for.
        refused: the parties that have refused.
        missing: the approvals that its policy demands and that it lacks, in words.
        off: the nodes whose heartbeats have stopped since their countdowns.
    """

    serial: Count
    proposal_id: Bytes32
    at_ms: Millis
    age_ms: Millis
    answer: Answer
    is_void: bool
    timing: Timing
    delay_ms: _Length = 0
    short_ms: _Length = 0
    long_ms: _Length = 0
    awaited: NodeKeys = ()
    refused: NodeKeys = ()
    missing: Annotated[tuple[_Missing, ...], Meta(max_length=MAX_MISSING)] = ()
    off: NodeKeys = ()

    def is_running(self, wall_ms: int) -> bool:
        """Return True if the node counts time itself, and its next countdown is not overdue."""
        since_ms = wall_ms - self.at_ms
        return self.timing is not Timing.ASKS and -TOLERANCE_MS <= since_ms <= REPORT_EVERY_MS + TOLERANCE_MS

    def age_at(self, wall_ms: int) -> int:
        """Return the proposal's age at the node, if all time since this countdown has counted."""
        return max(0, self.age_ms + wall_ms - self.at_ms) if self.at_ms else self.age_ms


Body = Proposal | Vote | Countdown | Dealing

_decoder: msgspec.msgpack.Decoder[Body] = msgspec.msgpack.Decoder(Body | NodeProposal)


def read_statement(statement: Statement) -> Body:
    """Decode a statement without checking its signature. Raise ValueError unless it is canonically encoded."""
    try:
        return _read_body(statement.body)
    except ValueError:
        from assent_migrations.layouts import upgraded

        if (current := upgraded(statement.body, Proposal | NodeProposal)) == statement.body:
            raise
    return _read_body(current)


def _read_body(data: bytes) -> Body:
    try:
        body = _decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, OverflowError):
        raise ValueError("not a valid proposal or vote") from None
    if encode(body) != data:
        raise ValueError("not the canonical encoding of a proposal or vote")
    return body


def statement_id(statement: Statement) -> bytes:
    """Return the 32-byte id of a proposal or vote."""
    return tagged_hash("assent/members/statement", statement.author, statement.body)


def link_id(parent: bytes, number: int, proposal_id: bytes) -> bytes:
    """Return the 32-byte id of a link, which is also the id of the epoch that it begins."""
    return tagged_hash("assent/members/link", parent, number.to_bytes(4, "big"), proposal_id)


class Signatures:
    """Makes and verifies the signatures of one cluster. `origin` is the digest of its first roster."""

    def __init__(self, origin: bytes) -> None:
        self._origin = origin

    def statement(self, body: Body, identity: Identity) -> Statement:
        """Encode and sign a statement."""
        exact = encode(body)
        return Statement(identity.public, exact, self.sign(STATEMENT, exact, identity).signature)

    def is_authentic(self, statement: Statement) -> bool:
        """Return True if the statement's author signed it."""
        return self.verifies(STATEMENT, statement.body, NodeSignature(statement.author, statement.signature))

    def sign(self, purpose: bytes, data: bytes, identity: Identity) -> NodeSignature:
        """Sign `data` for one of the purposes above."""
        return NodeSignature(identity.public, identity.sign(purpose + self._origin + data))

    def verifies(self, purpose: bytes, data: bytes, signed: NodeSignature) -> bool:
        """Return True if `signed` is a valid signature of `data` for this purpose."""
        try:
            crypto_sign_open(signed.signature + purpose + self._origin + data, signed.node)
        except (BadSignatureError, ValueError):
            return False
        return True
