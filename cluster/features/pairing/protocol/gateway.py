"""Authenticates a phone to the gateway (the coordinator's WebSocket server), and parses links to the gateway.

Browsers cannot use ZeroMQ, so phones use WebSocket over TLS. A proxy that terminates TLS can read messages and
see their senders, but cannot forge them. Pairing messages stay hidden even from a proxy, because they are also
encrypted under the invitation's secret.

The handshake and the framing never change, so that a phone of another release can still freeze.

The gateway sends 32 random bytes. The phone returns its identity key and a signature over `assent/door/v1`, a zero
byte, those bytes and the coordinator's identity key. On `/letters`, each later frame is a 64-byte signature and a
message. A call has one request instead, and one reply.

Commands show a phone only the fragment of a link, to be scanned inside the page, because whoever makes a whole link
chooses the page that it opens. Invitations on test networks are the exception.
"""

from __future__ import annotations

import hashlib
import re
import string
from dataclasses import dataclass, field

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import ClusterError, StateError, UsageError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.protocol.keys.sealed import seal_with_key, unseal_with_key
from cluster.protocol.messages.codec import Identity
from cluster.protocol.messages.types import TICKET_BYTES
from curve import tagged_hash

__all__ = [
    "ANSWER_BYTES",
    "APP_PAGE",
    "CHALLENGE_BYTES",
    "FLOODED",
    "NOT_KNOWN",
    "REPLACED",
    "DONE",
    "NOT_DONE",
    "GatewayLink",
    "PairingSeal",
    "answer_to",
    "failure_reply",
    "is_pin",
    "is_pinned",
    "pin_of",
    "who_answered",
]

CHALLENGE_BYTES = 32
ANSWER_BYTES = 32 + 64

REPLACED, NOT_KNOWN, FLOODED = 4001, 4003, 4008
"""WebSocket close codes: the same device connected again, the device is unknown, or it exceeded a rate limit."""

DONE, NOT_DONE = b"\x00", b"\x01"
"""The first byte of a call's reply. DONE is followed by the result, and NOT_DONE by a one-line error."""


APP_PAGE = "assent:"
"""What a link for the Android app has in place of the web page's URL."""

_PIN_DIGITS = string.digits + string.ascii_lowercase
_PIN_LENGTH = 50
"""A SHA-256 hash in base 36 fits into one label of a host name, which has at most 63 characters."""

_PIN = re.compile(f"[0-9a-z]{{{_PIN_LENGTH}}}")
_AFTER_PIN = re.compile(r"[0-9a-z][0-9a-z.-]*:[0-9]{1,5}")

_DOMAIN = b"assent/door/v1\x00"
_TO_SERVER, _FROM_SERVER = b"to the table", b"from the table"

_HOST_PORT = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z.-]+):[0-9]{1,5}")


def pin_of(public_key: bytes) -> str:
    """Return the pin of a TLS key, given as a SubjectPublicKeyInfo in DER."""
    number = int.from_bytes(hashlib.sha256(public_key).digest(), "big")
    return "".join(_PIN_DIGITS[number // 36**place % 36] for place in reversed(range(_PIN_LENGTH)))


def is_pin(text: str) -> bool:
    """Return True if `text` is a SHA-256 hash as `pin_of` writes it."""
    return _PIN.fullmatch(text) is not None and int(text, 36) < 2**256


def is_pinned(where: str) -> bool:
    """Return True if a gateway's address is `PIN.HOST:PORT`, which only the Android app can connect to."""
    pin, _, address = where.partition(".")
    return is_pin(pin) and _AFTER_PIN.fullmatch(address) is not None


def failure_reply(error: ClusterError) -> bytes:
    """Return the reply to a call that has failed."""
    return NOT_DONE + str(error).encode()


def answer_to(challenge: bytes, coordinator: bytes, identity: Identity) -> bytes:
    """Return a device's response to the gateway's challenge: its identity key and a signature.

    `coordinator` is the identity key of the coordinator that runs the gateway.
    """
    return identity.public + identity.sign(_DOMAIN + challenge + coordinator)


def who_answered(answer: bytes, challenge: bytes, coordinator: bytes) -> bytes:
    """Return the identity key that signed the response to `challenge`, or b"" if the response is invalid."""
    if len(answer) != ANSWER_BYTES:
        return b""
    identity, signature = answer[:32], answer[32:]
    try:
        VerifyKey(identity).verify(_DOMAIN + challenge + coordinator, signature)
    except (BadSignatureError, ValueError):
        return b""
    return identity


class PairingSeal:
    """Encrypts the messages between a phone and the pairing server under the invitation's secret."""

    __slots__ = ("_key",)

    def __init__(self, secret: bytes) -> None:
        self._key = tagged_hash("assent/joining/door", secret)

    def question(self, message: bytes, nonce: bytes) -> bytes:
        """Encrypt a phone's request to the pairing server. `nonce` is 24 fresh random bytes."""
        return seal_with_key(self._key, message, context=_TO_SERVER, nonce=nonce)

    def read_question(self, sealed: bytes) -> bytes | None:
        """Decrypt a phone's request. Return None if it was not encrypted under this invitation."""
        return self._decrypt(sealed, _TO_SERVER)

    def answer(self, message: bytes, nonce: bytes) -> bytes:
        """Encrypt the pairing server's reply. `nonce` is 24 fresh random bytes."""
        return seal_with_key(self._key, message, context=_FROM_SERVER, nonce=nonce)

    def read_answer(self, sealed: bytes) -> bytes | None:
        """Decrypt the pairing server's reply. Return None if it fails authentication."""
        return self._decrypt(sealed, _FROM_SERVER)

    def _decrypt(self, sealed: bytes, context: bytes) -> bytes | None:
        try:
            return unseal_with_key(self._key, sealed, context=context)
        except StateError:
            return None


@dataclass(frozen=True, slots=True)
class GatewayLink:
    """A URL that opens the phone app and tells it the `host:port` (`where`) of the coordinator's WebSocket
    gateway.

    The link may also carry an `invitation` to pair a new phone, or a `ticket` to fetch a lost phone's backup.
    All of this is in the URL's fragment, which browsers never send to a web server.
    """

    page: str
    where: str
    invitation: Invitation | None = field(default=None, repr=False)
    ticket: bytes = field(default=b"", repr=False)

    @property
    def is_pinned(self) -> bool:
        """True if the link leads to the gateway's listener for the Android app."""
        return is_pinned(self.where)

    def __str__(self) -> str:
        if self.ticket:
            return f"{self.page}#r={self.where}/{self.ticket.hex()}"
        if self.invitation is None:
            return f"{self.page}#d={self.where}"
        return f"{self.page}#j={Invitation(self.where, self.invitation.secret)}"

    @classmethod
    def read(cls, text: str) -> GatewayLink:
        """Parse a link, or only its fragment. Raise UsageError if it is malformed."""
        page, _, fragment = text.strip().rpartition("#")
        if page.lower() != APP_PAGE:
            return cls._of_fragment(page, fragment)
        link = cls._of_fragment(APP_PAGE, fragment.lower())  # some scanners change the case
        if not link.is_pinned:
            raise UsageError(
                f"the pin in this link is damaged: the address must start with {_PIN_LENGTH} digits and characters "
                "of a-z, and a dot; scan or copy the link again",
                code="invalid-pin",
            )
        return link

    @classmethod
    def _of_fragment(cls, page: str, fragment: str) -> GatewayLink:
        if fragment.startswith("j="):
            invitation = Invitation.read(fragment[2:])
            return cls(page, invitation.where, invitation)
        if fragment.startswith("d=") and _HOST_PORT.fullmatch(fragment[2:]):
            return cls(page, fragment[2:])
        if recovery := re.fullmatch(rf"r=({_HOST_PORT.pattern})/([0-9a-f]{{{2 * TICKET_BYTES}}})", fragment):
            return cls(page, recovery[1], ticket=bytes.fromhex(recovery[2]))
        raise UsageError(
            "this code is incomplete or damaged; scan it again, or copy all of it", code="invalid-link"
        )
