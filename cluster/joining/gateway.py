"""What a phone and a cluster's door say to each other before any letter: both ends, and the link that leads there.

A browser speaks WebSocket alone, and TLS takes CURVE's place. The machine that ends it, even a proxy, sees who speaks
and what letters say, and can forge none. Over the table's line it sees nothing: that is sealed under the invitation's
secret.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import StateError, UsageError
from cluster.joining.invitation import Invitation
from cluster.keys.sealed import seal_with_key, unseal_with_key
from cluster.messages.codec import Identity
from curve import tagged_hash

__all__ = [
    "ANSWER_BYTES",
    "CHALLENGE_BYTES",
    "FLOODED",
    "NOT_KNOWN",
    "REPLACED",
    "DONE",
    "NOT_DONE",
    "TICKET_BYTES",
    "GatewayLink",
    "PairingSeal",
    "answer_to",
    "who_answered",
]

CHALLENGE_BYTES = 32
ANSWER_BYTES = 32 + 64

REPLACED, NOT_KNOWN, FLOODED = 4001, 4003, 4008
"""Why the door hangs up: the same device dialled again, it does not know who this is, or it was too much."""

DONE, NOT_DONE = b"\x00", b"\x01"
"""The first byte of the answer to a call: what was asked for follows, or one line that says why not."""

TICKET_BYTES = 16

_DOMAIN = b"assent/door/v1\x00"
_TO_TABLE, _FROM_TABLE = b"to the table", b"from the table"

_WHERE = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z.-]+):[0-9]{1,5}")


def answer_to(challenge: bytes, coordinator: bytes, identity: Identity) -> bytes:
    """A device's answer to the door of a coordinator (identity key): who it is, and the proof."""
    return identity.public + identity.sign(_DOMAIN + challenge + coordinator)


def who_answered(answer: bytes, challenge: bytes, coordinator: bytes) -> bytes:
    """Whose answer this is (identity key); b"" when it proves nothing."""
    if len(answer) != ANSWER_BYTES:
        return b""
    identity, signature = answer[:32], answer[32:]
    try:
        VerifyKey(identity).verify(_DOMAIN + challenge + coordinator, signature)
    except (BadSignatureError, ValueError):
        return b""
    return identity


class PairingSeal:
    """Seals what passes between a phone and the table, under the secret of their invitation."""

    __slots__ = ("_key",)

    def __init__(self, secret: bytes) -> None:
        self._key = tagged_hash("assent/joining/door", secret)

    def question(self, message: bytes, nonce: bytes) -> bytes:
        """A phone's message to the table; `nonce` is 24 fresh random bytes."""
        return seal_with_key(self._key, message, context=_TO_TABLE, nonce=nonce)

    def read_question(self, sealed: bytes) -> bytes | None:
        """What a phone says; None from who has no such invitation."""
        return self._opened(sealed, _TO_TABLE)

    def answer(self, message: bytes, nonce: bytes) -> bytes:
        """The table's answer."""
        return seal_with_key(self._key, message, context=_FROM_TABLE, nonce=nonce)

    def read_answer(self, sealed: bytes) -> bytes | None:
        """What the table answers; None when that is not its own word."""
        return self._opened(sealed, _FROM_TABLE)

    def _opened(self, sealed: bytes, context: bytes) -> bytes | None:
        try:
            return unseal_with_key(self._key, sealed, context=context)
        except StateError:
            return None


@dataclass(frozen=True, slots=True)
class GatewayLink:
    """What a phone opens: the page, and behind the `#`, which no server sees, its cluster's door.

    `where` is `host:port`; with an invitation the phone is to join, without one it is a member already.
    With a `ticket` it fetches what the door keeps for a phone that was lost.
    """

    page: str
    where: str
    invitation: Invitation | None = field(default=None, repr=False)
    ticket: bytes = field(default=b"", repr=False)

    def __str__(self) -> str:
        if self.ticket:
            return f"{self.page}#r={self.where}/{self.ticket.hex()}"
        if self.invitation is None:
            return f"{self.page}#d={self.where}"
        return f"{self.page}#j={Invitation(self.where, self.invitation.secret)}"

    @classmethod
    def read(cls, text: str) -> GatewayLink:
        """Read a whole link, or what stands behind its page; UsageError says what is wrong with it."""
        page, _, behind = text.strip().rpartition("#")
        if behind.startswith("j="):
            invitation = Invitation.read(behind[2:])
            return cls(page, invitation.where, invitation)
        if behind.startswith("d=") and _WHERE.fullmatch(behind[2:]):
            return cls(page, behind[2:])
        if found := re.fullmatch(rf"r=({_WHERE.pattern})/([0-9a-f]{{{2 * TICKET_BYTES}}})", behind):
            return cls(page, found[1], ticket=bytes.fromhex(found[2]))
        raise UsageError("this link names no cluster: open the one that the first device shows")
