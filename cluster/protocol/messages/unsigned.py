"""The requests that a coordinator's process answers without its state machine.

They need no signature: the connection proves the sender, nothing is passed on in its name, and every link and
statement proves itself. `UNSIGNED` takes the signature's place.

They state no release. A relayed message states its own, so that a device of another one can name both.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from cluster.protocol.messages.changes.members import Members
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.types import Bytes16, Bytes32

UNSIGNED = b"assent/unsigned/v1".ljust(64, b"\0")


class Invite(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=1):
    """A node's or approver's request to relay an invitation. Its command connects with the key `inviter_key`."""

    secret: Bytes16
    inviter_key: Bytes32
    is_further: bool = False
    """True in a change of nodes, to leave the sender's other invitations open."""


class Relayed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=2):
    """An inviter's or a newcomer's message. The reply has the other side's newest one. Either may be empty."""

    message: Annotated[bytes, Meta(max_length=512 * 1024)]


class Carried(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=3):
    """An exchange of roster changes between a device and a coordinator, one of which the other's roster lacks."""

    members: Members


Unsigned = Invite | Relayed | Carried

_decoder: msgspec.msgpack.Decoder[Unsigned] = msgspec.msgpack.Decoder(Unsigned)


def read_unsigned(letter: bytes, signature: bytes) -> Unsigned | None:
    """Decode an unsigned request or reply. Return None for anything else."""
    try:
        value = _decoder.decode(letter) if signature == UNSIGNED else None
        return value if value is not None and encode(value) == letter else None
    except (ValueError, RecursionError, OverflowError):
        return None
