"""An unlocked terminal: for a while it may ask for payments as the client of the same device, and say yes to some.

The owner proves the passphrase once, for a fresh token. The node keeps its digest in memory until the time is over; the
terminal keeps the token, which is worth nothing afterwards. Neither passphrase nor seed is kept anywhere. What a token
lets through is a request, which the policies judge, and the owner's yes where a tier takes one without the passphrase.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.admin.facts import text_of
from cluster.admin.proofs import Challenges
from cluster.errors import AuthenticationError, UsageError
from cluster.machine.step import Now
from cluster.messages.codec import SIGNATURE_DOMAIN, BadMessage, Identity, header_of
from cluster.messages.kinds import Kind
from curve import tagged_hash

__all__ = ["EACH_TIME", "LONGEST_MS", "MAY", "SESSION_ACTS", "Sessions", "token_digest"]

MAY = frozenset({Kind.HELLO, Kind.REQUEST, Kind.COSIGNED, Kind.STATUS_QUERY})
"""What an unlocked terminal may have signed: asking for payments, and how they stand; no wallet, no intent."""

LONGEST_MS = 60 * 60 * 1000

MESSAGE_MS = 24 * 60 * 60 * 1000
"""So long a letter may count: as long as a request waits if nobody says otherwise. Who copied a token, and had letters
signed for next year, could else ask for payments long after the terminal was locked."""

SLEPT_MS = 5_000
"""If wall clock and monotonic clock part by more, the machine slept, or somebody set the clock."""

EACH_TIME = "this wants the passphrase each time"

SESSION_ACTS = ("session-challenge", "unlock", "lock", "client-line", "client-says")

Request = Mapping[str, object]
Facts = dict[str, object]


@dataclass(frozen=True, slots=True)
class _Until:
    """When a token ends, and what both clocks said when it began."""

    life_ms: int
    began: Now

    def is_over(self, now: Now) -> bool:
        passed_ms = now.monotonic_ms - self.began.monotonic_ms
        slept = abs(now.wall_ms - self.began.wall_ms - passed_ms) > SLEPT_MS
        return slept or not 0 <= passed_ms < self.life_ms


@dataclass(slots=True)
class Sessions:
    """The unlocked terminals of one device: in memory only, so a restart forgets them.

    `client` is what signs for the client on this device, None where there is none.
    """

    owner: bytes
    client: Identity | None = None
    line_secret: bytes = field(default=b"", repr=False)
    _until: dict[bytes, _Until] = field(default_factory=dict)
    _challenges: Challenges = field(init=False)

    def __post_init__(self) -> None:
        """Only the node's owner unlocks."""
        self._challenges = Challenges(self.owner)

    def handle(self, request: Request, now: Now, entropy: bytes) -> Facts:
        """Answer one of SESSION_ACTS; AuthenticationError where it wants the passphrase."""
        match request.get("do"):
            case "session-challenge":
                return {"challenge": self._challenges.fresh(now, entropy)}
            case "unlock":
                return self._unlock(request, now)
            case "lock":
                self._until.clear()
                return {"locked": True}
            case do:
                self.check(request, now)
                if self.client is None:
                    raise AuthenticationError("no client of this cluster is on this device")
                if do == "client-line":
                    return {"secret": self.line_secret.hex()}
                return {"signature": self.client.sign(_message(request, now, self.client.public)).hex()}

    def _unlock(self, request: Request, now: Now) -> Facts:
        self._challenges.check(request, now)
        life_ms = request.get("life_ms")
        if not isinstance(life_ms, int) or not 0 < life_ms <= LONGEST_MS:
            raise UsageError("a terminal is unlocked for an hour at most")
        self._until[_hex(request, "digest")] = _Until(life_ms, now)
        return {"life_ms": life_ms}

    def check(self, request: Request, now: Now) -> None:
        """AuthenticationError unless the request comes from a terminal that is unlocked at this moment."""
        digest = token_digest(_hex(request, "token"))
        self._until = {known: until for known, until in self._until.items() if not until.is_over(now)}
        if not any(hmac.compare_digest(known, digest) for known in self._until):
            raise AuthenticationError("this terminal is locked: give the passphrase, or `assent unlock`")


def _message(request: Request, now: Now, client: bytes) -> bytes:
    """What is to be signed: a letter of the client's own, of a kind that it may say."""
    message = _hex(request, "message")
    try:
        header = header_of(message.removeprefix(SIGNATURE_DOMAIN))
    except BadMessage:
        raise AuthenticationError(EACH_TIME) from None
    if (
        not message.startswith(SIGNATURE_DOMAIN)
        or header.sender != client
        or header.kind not in MAY
        or header.expires_at_ms > now.wall_ms + MESSAGE_MS
    ):
        raise AuthenticationError(EACH_TIME)
    return message


def token_digest(token: bytes) -> bytes:
    """By what a node knows a token."""
    return tagged_hash("assent/session", token)


def _hex(request: Request, key: str) -> bytes:
    try:
        return bytes.fromhex(text_of(request, key))
    except ValueError:
        raise UsageError(f"{key} must be hex") from None
