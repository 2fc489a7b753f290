"""The base class and the bounded field types of everything that is stored, hashed or sent about channels."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from curve import tagged_hash

MAX_MEMBERS = 7
"""The most members of a channel wallet. It bounds the subsets that are tried when an opening is wrong."""

MAX_CHANNELS = 128

MAX_HTLCS = 30
"""The most HTLCs in each direction of a channel."""

Bytes32 = Annotated[bytes, Meta(min_length=32, max_length=32)]
Bytes33 = Annotated[bytes, Meta(min_length=33, max_length=33)]
Bytes64 = Annotated[bytes, Meta(min_length=64, max_length=64)]
Bytes66 = Annotated[bytes, Meta(min_length=66, max_length=66)]
LockBytes = Annotated[bytes, Meta(min_length=129, max_length=129)]
Script = Annotated[bytes, Meta(max_length=83)]
RawTx = Annotated[bytes, Meta(max_length=20_000)]
Text = Annotated[str, Meta(max_length=500)]
U16 = Annotated[int, Meta(ge=0, lt=2**16)]
U32 = Annotated[int, Meta(ge=0, lt=2**32)]
U63 = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Sats = Annotated[int, Meta(ge=0, le=21 * 10**14)]
Msat = Annotated[int, Meta(ge=0, le=21 * 10**17)]
Member = Annotated[int, Meta(ge=0, lt=MAX_MEMBERS)]
"""A member's participant index in the wallet."""

Members = Annotated[tuple[Member, ...], Meta(min_length=2, max_length=MAX_MEMBERS)]
"""Participant indexes in ascending order."""


class Value(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A value that is encoded as a map without its defaults, so that a new field changes no existing hash."""


class Refusal(Exception):
    """A rule forbids something. `tag` names the rule, and `reason` is one line for the owner: `why`, then `advice`."""

    def __init__(self, tag: str, why: str, advice: str = "") -> None:
        self.tag = tag
        self.why = why
        self.advice = advice
        self.reason = f"{why}; {advice}" if advice else why
        super().__init__(self.reason)


def encode(value: object) -> bytes:
    """Return the MessagePack encoding of a value."""
    return msgspec.msgpack.encode(value)


def decode[T](data: bytes, kind: type[T]) -> T:
    """Parse bytes into a value of `kind`. Raise ValueError if they are malformed or out of bounds."""
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except (msgspec.DecodeError, RecursionError) as fault:
        raise ValueError(f"malformed {getattr(kind, '__name__', 'value')}: {fault}") from None


def digest(domain: str, value: object) -> bytes:
    """Return the tagged hash of a value's encoding."""
    return tagged_hash(f"assent/channel/{domain}", encode(value))
