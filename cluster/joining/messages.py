"""What devices and the table say to each other: each message says everything so far, so any may be lost or repeated.

The table's words never reach a screen: trouble is a code, and `TROUBLE` has the sentence for it. A table that could
send a sentence could send the words that another screen expects.
"""

from __future__ import annotations

from typing import Annotated, Literal, get_args

from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.messages.codec import Identity, decode, encode
from cluster.messages.types import Bytes32, Bytes64
from cluster.roster.public_part import PublicPart, read_public_part
from cluster.roster.roster import Name, NameOrNone, RosterError

__all__ = [
    "JOINING_VERSION",
    "MAX_DEVICES",
    "OVER",
    "TROUBLE",
    "Heard",
    "Said",
    "Trouble",
    "is_approval",
    "read_said",
    "signed",
    "approval_message",
]

JOINING_VERSION = 1
"""The version of everything that is said while devices meet."""

MAX_DEVICES = 15
"""The most devices that one set-up brings together."""

_SAID = b"assent/joining/said/v1\x00"
_YES = b"assent/joining/yes/v1\x00"

_Plan = Annotated[bytes, Meta(max_length=512 * 1024)]
_Digest = Annotated[bytes, Meta(max_length=32)]

Trouble = Literal[
    "",
    "unreadable",
    "version",
    "early",
    "expired",
    "full",
    "name",
    "unfit",
    "other-plan",
    "began-anew",
    "words-differ",
]
"""Why the table does not go on with a device, or with anybody."""

TROUBLE: dict[str, str] = {
    "unreadable": "the first device cannot read this: are both the same version of Assent?",
    "version": "the first device runs another version of Assent: install the same one on all devices",
    "early": "the first device is not at the table yet: give the command again in a moment",
    "expired": "this invitation has expired: give `assent start` again on the first device, which shows a new one",
    "full": "all places are taken: if one of the devices there is not yours, say no on the others and begin anew",
    "name": "there is a {who} already: take another name",
    "unfit": "this device does not fit the others there (another network, or keys that stand there already)",
    "other-plan": "the first device began anew: give `assent join` again here",
    "began-anew": "{who} began anew after the devices had met: give `assent start` again on the first device, "
    "then `assent join` on each other one; papers and passphrases stay good",
    "words-differ": "at {who} the words differ: somebody may stand between the devices. No wallet was made, and "
    "nothing can be lost. Tell the owners of the other devices, and begin anew with `assent start`",
}
"""What a device says of each: its own words."""

OVER = frozenset({"other-plan", "began-anew", "words-differ"})
"""After these nothing comes of what was agreed."""

assert set(TROUBLE) == set(get_args(Trouble)) - {""}


class Said(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a device says each time; what it has not come to is empty."""

    version: int
    meeting: Bytes32
    part: Annotated[bytes, Meta(max_length=16 * 1024)]
    commitment: Bytes32
    plan: _Digest = b""
    opening: _Digest = b""
    yes: Annotated[bytes, Meta(max_length=64)] = b""
    refuses: bool = False
    kept: bool = False


class Signed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The exact bytes, and the signature by the identity key that stands in the part."""

    said: bytes
    signature: Bytes64


class Heard(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What the table answers: who is there and how many are wanted; then plan, openings, yeses, who wrote it down."""

    version: int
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
    """What an owner's yes to a plan (its digest) signs; it goes to all devices, so no table can invent one."""
    return _YES + plan


def is_approval(identity: bytes, plan: bytes, yes: bytes) -> bool:
    """Whether this is the yes of an identity key to a plan (its digest)."""
    return _is_genuine(identity, approval_message(plan), yes)


def signed(said: Said, identity: Identity) -> bytes:
    """The message of a device."""
    exact = encode(said)
    return encode(Signed(exact, identity.sign(_SAID + exact)))


def read_said(message: bytes) -> tuple[Said, PublicPart]:
    """What a device said, and its public part; ValueError unless it signed exactly this."""
    outer = decode(message, Signed)
    said = decode(outer.said, Said)
    try:
        part = read_public_part(said.part)
    except RosterError as error:
        raise ValueError(str(error)) from None
    if not _is_genuine(part.identity, _SAID + outer.said, outer.signature):
        raise ValueError("the signature is not the device's")
    return said, part


def _is_genuine(public: bytes, message: bytes, signature: bytes) -> bool:
    try:
        VerifyKey(public).verify(message, signature)
    except (BadSignatureError, ValueError):
        return False
    return True
