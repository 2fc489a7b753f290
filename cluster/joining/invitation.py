"""The invitation: where the first device listens, and one secret that keeps strangers out.

`192.168.1.20:7711/abcd-efgh-...`: the address stays legible, so that a person can put another in its place; the rest
is 128 bits and a checksum. It is not what keeps the coins safe: the compared words are, also once it has leaked.
"""

from __future__ import annotations

import base64
import hashlib
import re
from dataclasses import dataclass, field

from cluster.errors import UsageError
from cluster.keys.seed import TransportKey
from curve import tagged_hash

__all__ = ["SECRET_BYTES", "Invitation"]

SECRET_BYTES = 16

_CHECK_BITS = 12
_GROUP = 4
_MESSAGES = 28
"""128 bits and 12 of a checksum, five to a letter."""

_WHERE = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z.-]+):[0-9]{1,5}")
_MISREAD = str.maketrans({"0": "o", "1": "l", "8": "b"})
"""Digits that no invitation has, and the letters that they are taken for."""


@dataclass(frozen=True, slots=True)
class Invitation:
    """Where to dial (`host:port`), and the secret of this set-up."""

    where: str
    secret: bytes = field(repr=False)

    @property
    def endpoint(self) -> str:
        """Where to dial, as sockets have it."""
        return f"tcp://{self.where}"

    @property
    def line_key(self) -> TransportKey:
        """The CURVE key under which the first device listens while devices join; it serves nothing else."""
        return TransportKey(tagged_hash("assent/joining/line", self.secret))

    @property
    def meeting(self) -> bytes:
        """The name of this set-up, which every signed message carries."""
        return tagged_hash("assent/joining/meeting", self.secret)

    def __str__(self) -> str:
        number = int.from_bytes(self.secret, "big") << _CHECK_BITS | _check(self.secret)
        text = base64.b32encode((number << 4).to_bytes(18, "big")).decode().lower()[:_MESSAGES]
        return f"{self.where}/{'-'.join(text[at : at + _GROUP] for at in range(0, _MESSAGES, _GROUP))}"

    @classmethod
    def read(cls, text: str) -> Invitation:
        """Read what a person pasted, scanned or typed; UsageError says what is wrong with it."""
        typed = "".join(text.split()).removeprefix("assentjoin").removeprefix("assent:")
        where, slash, code = typed.rpartition("/")
        if not slash or not _WHERE.fullmatch(where):
            raise UsageError("an invitation looks like 192.168.1.20:7711/abcd-efgh-...; copy all of its line")
        messages = code.replace("-", "").lower().translate(_MISREAD)
        if len(messages) != _MESSAGES:
            raise UsageError(
                f"the invitation has {len(messages)} letters behind the /, and {_MESSAGES} are needed"
            )
        try:
            number = int.from_bytes(base64.b32decode(messages.upper() + "A==="), "big") >> 4
        except ValueError:
            raise UsageError("the invitation holds a character that is none of a-z and 2-7") from None
        secret = (number >> _CHECK_BITS).to_bytes(SECRET_BYTES, "big")
        if number & ((1 << _CHECK_BITS) - 1) != _check(secret):
            raise UsageError("a letter of the invitation is wrong, or two have changed places")
        return cls(where, secret)


def _check(secret: bytes) -> int:
    return int.from_bytes(hashlib.sha256(b"assent/invitation" + secret).digest()[:2], "big") >> 4
