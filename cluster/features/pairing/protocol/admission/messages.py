"""The messages that an inviter and a newcomer exchange through a relay.

Each repeats the sender's whole state, so losing or resending one is harmless. None has free text, which could show
a false confirmation code.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Annotated, Literal

from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import PeerError, Refused
from cluster.features.pairing.protocol.plan import could_be_words
from cluster.features.pairing.protocol.releases import MAX_RELEASE, check_release
from cluster.protocol.members.statements import Member, MemberKind, NewNode, OneWallet
from cluster.protocol.messages.changes.members import Statement
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.types import LISTED_KEYS, Bytes32, Bytes33, Bytes64
from cluster.protocol.roster.public_part import PublicPart
from cluster.protocol.roster.roster import MAX_ROLES, Name, NameOrNone, NodeEntry

MAX_SEATS = 3
"""The most parties that one newcomer's device may run."""

MAX_PLAN_BYTES = 448 * 1024

MAX_NEWCOMER_BYTES = 2048
"""The largest message of a newcomer."""

_DOMAIN = b"assent/admission/said/v1\x00"

_Digest = Annotated[bytes, Meta(max_length=32)]

Ending = Literal["", "rejected", "expired", "cancelled", "declined"]
"""Why the inviter has given up, or "" if it has not."""


class Seat(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A place in the roster that is offered to the newcomer: a `Member` or a node without its keys.

    A node's only item in `roles` is its role.
    """

    kind: MemberKind | Literal["node"]
    name: Name
    roles: Annotated[tuple[Name, ...], Meta(max_length=MAX_ROLES)] = ()
    person: NameOrNone = ""
    endpoint: Annotated[str, Meta(max_length=255, pattern=r"^(tcp://[][0-9A-Za-z.:-]+:[0-9]{1,5})?\Z")] = ""
    replaces: Bytes32 | None = None
    receives_for: OneWallet | None = None

    def taken(self, keys: SeatKeys) -> Member:
        """Return the member that holds this seat with these keys. Raise ValueError if it is a node's."""
        if self.kind == "node":
            raise ValueError("a node must have the first seat of a device, in a change of nodes")
        return Member(
            self.kind,
            self.name,
            keys.identity,
            keys.transport,
            self.roles,
            self.person,
            self.endpoint,
            self.replaces,
            self.receives_for,
        )

    @property
    def role(self) -> str:
        """Its `kind`, or `receiver`."""
        return "receiver" if self.receives_for else self.kind

    def node(self, keys: SeatKeys, policy: bytes) -> NewNode:
        """Return the node that holds this seat with these keys and policy digest. Raises ValueError."""
        if not keys.host_pubkeys or len(self.roles) != 1:
            raise ValueError("a node needs host keys and one role")
        entry = NodeEntry(
            self.name, keys.identity, keys.transport, keys.host_pubkeys, keys.signing_pubkeys, self.roles[0]
        )
        return NewNode(entry, policy, self.replaces)


class SeatKeys(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The newcomer's public keys for one seat. Only a node has more than the first two."""

    identity: Bytes32
    transport: Bytes32
    host_pubkeys: Annotated[tuple[Bytes33, ...], Meta(max_length=LISTED_KEYS)] = ()
    signing_pubkeys: Annotated[tuple[Bytes33, ...], Meta(max_length=LISTED_KEYS)] = ()


def seat_keys(part: PublicPart) -> SeatKeys:
    """Return the keys with which a party takes its seat."""
    if part.role == "node":
        return SeatKeys(part.identity, part.transport, part.host_pubkeys, part.signing_pubkeys)
    return SeatKeys(part.identity, part.transport)


class Welcome(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What the inviter offers. It is unverified until the codes match, so show its names only through `showable`."""

    network: Name
    inviter: Name
    seats: Annotated[tuple[Seat, ...], Meta(min_length=1, max_length=MAX_SEATS)]
    commitment: Bytes32
    is_of_nodes: bool = False
    """True if the offer is part of a change of nodes, so that a `NodePlan` follows."""


class InviterMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The inviter's state. The fields of later steps are still empty."""

    release: Annotated[int, Meta(ge=1, le=MAX_RELEASE)]
    welcome: Welcome
    plan: Annotated[bytes, Meta(max_length=MAX_PLAN_BYTES)] = b""
    opening: _Digest = b""
    proposal: Statement | None = None
    ending: Ending = ""


class NewcomerMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The newcomer's state. `plan` is the plan's digest, and `agrees` says that the inviter's code was typed."""

    meeting: Bytes32
    keys: Annotated[tuple[SeatKeys, ...], Meta(min_length=1, max_length=MAX_SEATS)]
    commitment: Bytes32
    plan: _Digest = b""
    opening: _Digest = b""
    agrees: bool = False
    refuses: bool = False
    has_proposal: bool = False
    declines: bool = False
    """True if a new node's owner did not accept the terms."""


class _Signed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    release: int
    said: bytes
    signature: Bytes64


def signed(said: NewcomerMessage, identity: Identity) -> bytes:
    """Encode a newcomer's message, signed with the identity key of its first seat."""
    exact = encode(said)
    return encode(_Signed(RELEASE, exact, identity.sign(_DOMAIN + exact)))


def read_newcomer_message(data: bytes) -> NewcomerMessage | None:
    """Decode a newcomer's message, or return None if it is malformed, badly signed or of another release."""
    try:
        outer = decode(data, _Signed)
        said = decode(outer.said, NewcomerMessage)
        VerifyKey(said.keys[0].identity).verify(_DOMAIN + outer.said, outer.signature)
    except (BadSignatureError, ValueError):
        return None
    return said if outer.release == RELEASE else None


def read_inviter_message(data: bytes) -> InviterMessage:
    """Decode the inviter's message. Raise PeerError if it is unreadable, or Refused if the inviter has given up."""
    check_release(data, "the inviter")
    heard = _inviter_message(data)
    if heard is None:
        raise PeerError(
            "cannot read the inviter's reply; ask for a new invitation",
            code="unreadable-reply",
        )
    if heard.ending:
        raise ended(heard.ending)
    return heard


def is_admission(reply: bytes) -> bool:
    """Return True if the reply to `PROBE` comes from an inviter, and not from a set-up's pairing server."""
    return _inviter_message(reply) is not None


def _inviter_message(data: bytes) -> InviterMessage | None:
    with suppress(ValueError):
        return decode(data, InviterMessage)
    return None


def read_welcome(reply: bytes) -> Welcome:
    """Return the offer in the reply to `PROBE`. Raise Refused if the invitation is used or has ended."""
    heard = read_inviter_message(reply)
    if heard.plan:
        raise already_used()
    return heard.welcome


def ended(ending: Ending) -> Refused:
    """Return the error for an admission that ended without a proposal."""
    if ending == "rejected":
        return Refused(
            "the confirmation code was rejected, so nothing was proposed; if the codes differed, an attacker may be "
            "between the devices; start again with a new invitation",
            code="admission-rejected",
        )
    if ending == "declined":
        return Refused(
            "a newcomer's owner did not accept the policy or the holders of the key, so nothing was proposed; "
            "start again with a new invitation, and give --policy for another policy",
            code="admission-rejected",
        )
    if ending == "expired":
        return Refused("this invitation has expired; start again with a new one", code="invitation-expired")
    return Refused("the inviter's command ended early; ask for a new invitation", code="admission-cancelled")


def already_used() -> Refused:
    """Return the error for a newcomer whose invitation another device, or an earlier command, has used."""
    return Refused(
        "this invitation has already been used; if it was you, and that device now waits for the others' approval, "
        "keep waiting there; if not, tell the inviter to stop their command, and ask for a new one",
        code="invitation-used",
    )


def showable(name: str, instead: str) -> str:
    """Return an unverified name, or `instead` if it could be mistaken for a confirmation code."""
    return instead if could_be_words(name) else name
