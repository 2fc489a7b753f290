"""Field types of messages and records: fixed-length byte strings, bounded integers and bounded text."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

MAX_NODES = 128
"""The most members of a wallet (a security bound of BIP 445)."""

LISTED_KEYS = 16
"""The number of per-wallet key sets that a node publishes. Keys for further wallets derive from the last set."""

MAX_NOTE_CHARS = 500
"""The length limit of a note, in characters."""

NO_ID = bytes(32)
"""The id in a header field that does not apply, such as the wallet, request or session."""

MESSAGE_LIFE_MS = 60_000
"""The default lifetime of a message."""

TICKET_BYTES = 16
"""The length of the random token that lets a phone fetch something from its gateway."""

Bytes16 = Annotated[bytes, Meta(min_length=16, max_length=16)]
Bytes32 = Annotated[bytes, Meta(min_length=32, max_length=32)]
Bytes33 = Annotated[bytes, Meta(min_length=33, max_length=33)]
Bytes64 = Annotated[bytes, Meta(min_length=64, max_length=64)]
Bytes66 = Annotated[bytes, Meta(min_length=66, max_length=66)]
Count = Annotated[int, Meta(ge=0, le=2**31 - 1)]
Millis = Annotated[int, Meta(ge=0, le=2**53)]
Code = Annotated[
    str, Meta(min_length=1, max_length=64, pattern=r"^[a-z0-9-]+\Z")
]  # `$` would accept a trailing newline
Note = Annotated[str, Meta(max_length=MAX_NOTE_CHARS)]

MAX_PAYEE_CHARS = 2_000
PayeeText = Annotated[str, Meta(max_length=MAX_PAYEE_CHARS)]


class SignedMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The exact bytes of a message, with its signature."""

    letter: bytes
    signature: Bytes64


Psig = Annotated[bytes, Meta(min_length=32, max_length=64)]
"""A partial signature, or a complete signature by a single key."""

TaskSignatures = Annotated[
    tuple[Annotated[bytes, Meta(max_length=64)], ...], Meta(min_length=1, max_length=16)
]
"""The signatures for one input, in the order of its keys. A key that did not sign has empty bytes."""

Ack = Annotated[bytes, Meta(min_length=64, max_length=128)]
"""A member's acknowledgement of a finished wallet: scheme-specific data followed by a BIP 340 signature."""


class Concern(Struct, frozen=True):
    """A warning for a node's owner: what is wrong, and what helps or "". As a string, it is both in one line."""

    text: str
    do: str = ""

    def __str__(self) -> str:
        return f"{self.text}; {self.do}" if self.do else self.text
