"""The messages that a device and the pairing server exchange while a new wallet is set up.

Each message repeats the sender's whole state, so losing or resending one is harmless. The server sends error
codes, never free text. With free text, a malicious server could display a fake confirmation code on a device
and so hide an attack.
"""

from __future__ import annotations

from typing import Annotated, Literal, get_args

from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.features.pairing.protocol.releases import MAX_RELEASE
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.types import Bytes32, Bytes64
from cluster.protocol.roster.public_part import PublicPart, read_public_part
from cluster.protocol.roster.roster import Name, NameOrNone, RosterError

__all__ = [
    "MAX_DEVICES",
    "TROUBLE",
    "ServerReply",
    "DeviceMessage",
    "Trouble",
    "is_approval",
    "read_device_message",
    "introduced_client",
    "offered_coordinator",
    "signed",
    "approval_message",
]

MAX_DEVICES = 15
"""The maximum number of devices in one pairing."""

_MESSAGE_DOMAIN = b"assent/joining/said/v1\x00"
_APPROVAL_DOMAIN = b"assent/joining/yes/v1\x00"

_Plan = Annotated[bytes, Meta(max_length=512 * 1024)]
_Digest = Annotated[bytes, Meta(max_length=32)]

Trouble = Literal[
    "",
    "unreadable",
    "early",
    "expired",
    "full",
    "name",
    "unfit",
    "other-plan",
    "began-anew",
    "words-differ",
]
"""The pairing server's reason for rejecting a device or aborting the pairing; "" means no error."""

TROUBLE: dict[str, str] = {
    "unreadable": "the first device cannot read this device's message; check the invitation",
    "early": "the first device is not ready yet; run this command again in a moment",
    "expired": "this invitation has expired; run `assent start` again on the first device to get a new one",
    "full": "the pairing is full; if a device in it is not yours, type no on the others and start again",
    "name": "the name {who} is taken; choose another",
    "unfit": "this device cannot join: it is on another network, its keys are in use, or its name is not allowed",
    "other-plan": "the first device restarted the pairing; run `assent join` again here",
    "began-anew": (
        "{who} restarted in the middle of the pairing; run `assent start` again on the first device, "
        "then `assent join` on the others "
        "(on a phone, scan the new code; seed phrases and passphrases stay valid)"
    ),
    "words-differ": (
        "the pairing was rejected on {who}, so an attacker may be between the devices; no wallet was "
        "made and no funds are at risk; tell the other owners, then run `assent start` again"
    ),
}
"""The message that a device displays for each error code."""

assert set(TROUBLE) == set(get_args(Trouble)) - {""}


class DeviceMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device's progress report to the pairing server. Fields for later steps of the pairing are still empty."""

    meeting: Bytes32
    part: Annotated[bytes, Meta(max_length=16 * 1024)]
    commitment: Bytes32
    plan: _Digest = b""
    opening: _Digest = b""
    yes: Annotated[bytes, Meta(max_length=64)] = b""
    refuses: bool = False
    kept: bool = False


class Signed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An encoded `DeviceMessage`, with a signature by the sending device's identity key.

    `client` and `coordinator` are the public key files of a joining computer's client and of the coordinator that it
    offers to run, until that computer has the plan.
    """

    release: int
    said: bytes
    signature: Bytes64
    client: Annotated[bytes, Meta(max_length=16 * 1024)]
    coordinator: Annotated[bytes, Meta(max_length=16 * 1024)]


class ServerReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The pairing server's reply: who has joined and, once all have, the plan (roster, charter and policies).

    Three fields have one entry per device, in the plan's order: `openings` (random bytes for the confirmation
    codes), `yes` (its signature approving the plan) and `kept` (True if it has stored the plan).
    """

    release: Annotated[int, Meta(ge=1, le=MAX_RELEASE)]
    trouble: Trouble
    who: NameOrNone
    network: Name
    wanted: Annotated[int, Meta(ge=2, le=MAX_DEVICES)]
    names: Annotated[tuple[Name, ...], Meta(max_length=MAX_DEVICES)]
    plan: _Plan = b""
    openings: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_DEVICES)] = ()
    yes: Annotated[tuple[Annotated[bytes, Meta(max_length=64)], ...], Meta(max_length=MAX_DEVICES)] = ()
    kept: Annotated[tuple[bool, ...], Meta(max_length=MAX_DEVICES)] = ()


def approval_message(plan: bytes) -> bytes:
    """Return the bytes that an owner signs to approve the pairing plan whose hash is `plan`.

    Every device verifies every approval, so the server cannot forge one.
    """
    return _APPROVAL_DOMAIN + plan


def is_approval(identity: bytes, plan: bytes, yes: bytes) -> bool:
    """Return True if `yes` is a valid signature by `identity` that approves the pairing plan whose hash is `plan`."""
    return _verifies(identity, approval_message(plan), yes)


def signed(said: DeviceMessage, identity: Identity, client: bytes = b"", coordinator: bytes = b"") -> bytes:
    """Encode and sign a device's message."""
    exact = encode(said)
    return encode(Signed(RELEASE, exact, identity.sign(_MESSAGE_DOMAIN + exact), client, coordinator))


def introduced_client(message: bytes) -> PublicPart | None:
    """Return the client that a device's message introduces, if any. Raise ValueError if it is invalid."""
    client = decode(message, Signed).client
    return read_public_part(client) if client else None


def offered_coordinator(message: bytes) -> PublicPart | None:
    """Return the coordinator that a device's message offers to run, if any. Raise ValueError if it is invalid."""
    coordinator = decode(message, Signed).coordinator
    return read_public_part(coordinator) if coordinator else None


def read_device_message(message: bytes) -> tuple[DeviceMessage, PublicPart]:
    """Return a decoded pairing message and its sender's public keys. Raise ValueError if malformed or badly signed."""
    outer = decode(message, Signed)
    if outer.release != RELEASE:
        raise ValueError("the message is of another release")
    said = decode(outer.said, DeviceMessage)
    try:
        part = read_public_part(said.part)
    except RosterError as error:
        raise ValueError(str(error)) from None
    if not _verifies(part.identity, _MESSAGE_DOMAIN + outer.said, outer.signature):
        raise ValueError("the message is not signed by the device's identity key")
    return said, part


def _verifies(public: bytes, message: bytes, signature: bytes) -> bool:
    try:
        VerifyKey(public).verify(message, signature)
    except (BadSignatureError, ValueError):
        return False
    return True
