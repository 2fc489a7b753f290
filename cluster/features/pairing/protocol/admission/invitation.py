"""The invitation to a running cluster, and the address of a coordinator that is not in a device's roster yet.

A CURVE connection needs the server's key before its first message. So both end with that key, which is public.
"""

from __future__ import annotations

import base64
import hashlib
import re
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.features.pairing.protocol.invitation import (
    CODE_LENGTH,
    HOST_PORT,
    MISREAD,
    Invitation,
    unwrapped,
)
from cluster.protocol.keys.seed import TransportKey
from curve import tagged_hash

_KEY_LENGTH = 56
"""The length in base32 of a key and its three bytes of checksum."""


@dataclass(frozen=True, slots=True)
class MemberInvitation:
    """An invitation, and the transport key of the coordinator that relays its messages."""

    invitation: Invitation
    server_key: bytes

    @classmethod
    def to_coordinator(cls, invitation: Invitation) -> MemberInvitation:
        """Return the invitation to a new coordinator, which needs no relay because it listens itself."""
        return cls(invitation, invitation.line_key.public)

    @property
    def is_to_coordinator(self) -> bool:
        """True if the newcomer listens at the invitation's address."""
        return self.server_key == self.invitation.line_key.public

    def __str__(self) -> str:
        return f"{self.invitation}-{_key_text(self.server_key)}"

    @classmethod
    def read(cls, text: str) -> MemberInvitation | None:
        """Parse an invitation, or return None if it is too short to be of this kind. Raises UsageError."""
        where, characters = _split(text)
        if len(characters) <= CODE_LENGTH + _KEY_LENGTH // 4:
            return None
        key = _read_key(characters[CODE_LENGTH:])
        if key is None:
            raise UsageError(
                "the invitation is incomplete or has a wrong character; copy all of it again",
                code="invitation-checksum",
            )
        return cls(Invitation.read(f"{where}/{characters[:CODE_LENGTH]}"), key)


@dataclass(frozen=True, slots=True)
class CoordinatorAddress:
    """A coordinator's endpoint (`tcp://host:port`) and transport key."""

    endpoint: str
    key: bytes

    def __str__(self) -> str:
        return f"{self.endpoint.removeprefix('tcp://')}/{_key_text(self.key)}"

    @classmethod
    def read(cls, text: str) -> CoordinatorAddress:
        """Parse an address. Raise UsageError if it is malformed."""
        where, characters = _split(text.strip().removeprefix("tcp://"))
        key = _read_key(characters)
        if key is None or not HOST_PORT.fullmatch(where):
            raise UsageError(
                "invalid coordinator address; copy all of it from the screen of `assent join` on the new coordinator",
                code="invalid-coordinator-address",
            )
        return cls(f"tcp://{where}", key)


def guest_key(secret: bytes) -> TransportKey:
    """Return the key with which the holder of an invitation connects to the relay."""
    return TransportKey(tagged_hash("assent/admission/guest", secret))


def _split(text: str) -> tuple[str, str]:
    where, _, code = unwrapped(text).rpartition("/")
    return where, code.replace("-", "").lower().translate(MISREAD).rstrip(".,;:!?")


def _key_text(key: bytes) -> str:
    return "-".join(re.findall(".{8}", base64.b32encode(key + _checksum(key)).decode().lower()))


def _read_key(characters: str) -> bytes | None:
    if not re.fullmatch(f"[a-z2-7]{{{_KEY_LENGTH}}}", characters):
        return None
    data = base64.b32decode(characters.upper())
    return data[:32] if data[32:] == _checksum(data[:32]) else None


def _checksum(key: bytes) -> bytes:
    return hashlib.sha256(b"assent/coordinator-key" + key).digest()[:3]
