"""The invitation that lets a device join a pairing (the set-up of a new wallet begun by `assent start`).

It looks like `192.168.1.20:7711/abcd-efgh-...`: the pairing server's address, which the user may edit, then a
128-bit secret and a checksum. A leaked invitation does not endanger funds, because the owners also compare
confirmation codes between their devices.
"""

from __future__ import annotations

import base64
import hashlib
import re
from dataclasses import dataclass, field

from cluster.errors import UsageError
from cluster.protocol.keys.seed import TransportKey
from curve import tagged_hash

__all__ = ["CODE_LENGTH", "HOST_PORT", "MISREAD", "SECRET_BYTES", "Invitation", "unwrapped"]

SECRET_BYTES = 16

_CHECK_BITS = 12
_GROUP = 4
CODE_LENGTH = 28
"""The length of the base32 part: 128 bits of secret and 12 of checksum, at five bits per character."""

HOST_PORT = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z.-]+):[0-9]{1,5}")
MISREAD = str.maketrans({"0": "o", "1": "l", "8": "b"})
"""Maps digits that base32 does not use to the characters that they are mistaken for."""
_DASHES = re.compile("[\u2010-\u2015\u2212]")
_DECORATION = re.compile("[`'\"“”„‘’«»<>()*$\u00ad\u200b-\u200f\u2060\ufeff]")
"""Matches the quotes, markup, prompts and invisible characters that chats and shells put around a line."""
_LEADING_WORDS = re.compile(
    r"\s*(?:.*\bassent\s*join\s*|(?:[a-z]+[:,]?(?: +(?![ :.])|\s+(?=[0-9]+\.|\[)))*)(?:assent:(?![0-9]+/))?",
    re.IGNORECASE | re.DOTALL,
)
"""Matches what precedes the address: the command `assent join`, other words, or the scheme `assent:`."""


@dataclass(frozen=True, slots=True)
class Invitation:
    """An invitation to one pairing: the pairing server's address (`host:port`) and a shared secret."""

    where: str
    secret: bytes = field(repr=False)

    @property
    def endpoint(self) -> str:
        """The pairing server's address as a ZeroMQ endpoint."""
        return f"tcp://{self.where}"

    @property
    def line_key(self) -> TransportKey:
        """The key that encrypts ZeroMQ (CURVE) connections to the pairing server, derived from the secret."""
        return TransportKey(tagged_hash("assent/joining/line", self.secret))

    @property
    def meeting(self) -> bytes:
        """The id of this pairing, which every signed pairing message includes."""
        return tagged_hash("assent/joining/meeting", self.secret)

    def __str__(self) -> str:
        number = int.from_bytes(self.secret, "big") << _CHECK_BITS | _checksum(self.secret)
        text = base64.b32encode((number << 4).to_bytes(18, "big")).decode().lower()[:CODE_LENGTH]
        return f"{self.where}/{'-'.join(text[at : at + _GROUP] for at in range(0, CODE_LENGTH, _GROUP))}"

    @classmethod
    def read(cls, text: str) -> Invitation:
        """Parse an invitation that was pasted, scanned or typed. Raise UsageError if it is malformed."""
        where, slash, code = unwrapped(text).rpartition("/")
        if not slash or not HOST_PORT.fullmatch(where):
            raise UsageError(
                "invalid invitation; copy all of it, which looks like 192.168.1.20:7711/abcd-efgh-...",
                code="invalid-invitation",
            )
        characters = code.replace("-", "").lower().translate(MISREAD)
        characters = characters[:CODE_LENGTH] + characters[CODE_LENGTH:].rstrip(".,;:!?")
        if len(characters) != CODE_LENGTH:
            raise UsageError(
                f"the invitation has {len(characters)} characters after the /, expected {CODE_LENGTH}; copy it again",
                code="invitation-length",
            )
        try:
            number = int.from_bytes(base64.b32decode(characters.upper() + "A==="), "big") >> 4
        except ValueError:
            raise UsageError(
                "the invitation may contain only a-z and 2-7 after the /; check it for typos",
                code="invitation-character",
            ) from None
        secret = (number >> _CHECK_BITS).to_bytes(SECRET_BYTES, "big")
        if number & ((1 << _CHECK_BITS) - 1) != _checksum(secret):
            raise UsageError(
                "the invitation's checksum is wrong; check it for a wrong or swapped character",
                code="invitation-checksum",
            )
        return cls(where, secret)


def unwrapped(text: str) -> str:
    """Return the invitation in a pasted message, without whitespace."""
    plain = _DECORATION.sub("", _DASHES.sub("-", text))
    return "".join(_LEADING_WORDS.sub("", plain, count=1).split())


def _checksum(secret: bytes) -> int:
    return int.from_bytes(hashlib.sha256(b"assent/invitation" + secret).digest()[:2], "big") >> 4
