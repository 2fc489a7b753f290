"""Tracks the terminals in which `assent unlock` was run, which may then act for a while without the passphrase.

The owner enters the passphrase once to register a fresh token. The terminal stores the token, and the node keeps the
token's hash in memory until it expires or the terminal's shell
exits. Neither stores the passphrase or the seed. With the token, a terminal can
request payments as the device's client (the policies still apply), and can approve payments whose policy tier says
`unlocked: true`.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec import Struct

from cluster.admin.control import replies
from cluster.admin.control.proofs import Challenges
from cluster.admin.control.requests import GetClientSecret, GetSessionChallenge, Lock, SignAsClient, Unlock
from cluster.admin.control.verbs import Check, Proof, Result, Verb
from cluster.errors import AuthenticationError, UsageError
from cluster.protocol.board.table import RULES, Sort
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import Statement
from cluster.protocol.messages.codec import (
    SIGNATURE_DOMAIN,
    STATEMENT_PURPOSE,
    BadMessage,
    Identity,
    decode,
    header_of,
)
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.offline import ROUND_TRIP_MS
from curve import tagged_hash

__all__ = ["LONGEST_MS", "SIGNABLE_KINDS", "Sessions", "passphrase_required", "token_digest"]

SIGNABLE_KINDS = frozenset({
    Kind.HELLO, Kind.REQUEST, Kind.COSIGNED, Kind.INSTRUCTION, Kind.BOARD, Kind.BUNDLE_ASK,
    Kind.STATUS_QUERY, Kind.TRIAL, Kind.ACTIVITY_QUERY, Kind.SWAPS_ASK,
})  # fmt: skip
"""The message kinds that the node signs for a token's holder. Wallet proposals and payment intents are excluded."""

LONGEST_MS = 60 * 60 * 1000

MAX_MESSAGE_LIFE_MS = 24 * 60 * 60 * 1000
"""The longest validity of a message signed for a token. Without a limit, a thief of a token could get messages signed
that still request payments long after the terminal was locked."""

MAX_REQUEST_LIFE_MS = ROUND_TRIP_MS + 60_000
"""The longest validity of a request signed for a token: a week for an air-gapped signer, and a minute for rounding."""

MAX_CLOCK_DRIFT_MS = 5_000
"""If the wall and monotonic clocks drift further apart, tokens expire: the machine slept or its clock was set."""


@dataclass(frozen=True, slots=True)
class _Lifetime:
    life_ms: int
    start: Now
    shell: str

    def has_expired(self, now: Now) -> bool:
        elapsed_ms = now.monotonic_ms - self.start.monotonic_ms
        drifted = abs(now.wall_ms - self.start.wall_ms - elapsed_ms) > MAX_CLOCK_DRIFT_MS
        return drifted or not 0 <= elapsed_ms < self.life_ms


@dataclass(slots=True)
class Sessions:
    """The terminals unlocked by `assent unlock`. Their tokens are tracked in memory, so a restart locks them
    all.

    `owner` is the node's identity key. If this device also runs a client, `client` and `transport_secret` are
    that client's keys. `is_running` tells whether the shell that an `Unlock` named still runs.
    """

    owner: bytes
    client: Identity | None = None
    transport_secret: bytes = field(default=b"", repr=False)
    is_running: Callable[[str], bool] = lambda _: False
    _lifetimes: dict[bytes, _Lifetime] = field(default_factory=dict)
    _challenges: Challenges = field(init=False)

    def __post_init__(self) -> None:
        self._challenges = Challenges(self.owner)

    def verbs(self) -> tuple[Verb, ...]:
        """Return the rows of the requests that issue, revoke or use a token."""
        return (
            Verb(GetSessionChallenge, Proof.NONE, self._answer),
            Verb(Unlock, Proof.UNLOCKING, self._answer),
            Verb(Lock, Proof.NONE, self._answer),
            Verb(GetClientSecret, Proof.TOKEN, self._answer),
            Verb(SignAsClient, Proof.TOKEN, self._answer),
        )

    def checks(self) -> dict[Proof, Check]:
        """Return the checks of the proofs that those rows state."""
        return {
            Proof.UNLOCKING: self._challenges.check,
            Proof.TOKEN: lambda request, now: self.check_token(GetClientSecret.from_json(request).token, now),
        }

    def _answer(self, request: Struct, now: Now, entropy: bytes) -> Result:
        match request:
            case GetSessionChallenge():
                return replies.Challenge(self._challenges.fresh(now, entropy)), None
            case Unlock():
                return self._unlock(request, now), None
            case GetClientSecret():
                self._client()
                return replies.ClientSecret(self.transport_secret.hex()), None
            case SignAsClient(message):
                _check_signable(message, now, self._client().public)
                return replies.ClientSignature(self._client().sign(message).hex()), None
            case _:  # Lock
                self._lifetimes.clear()
                return replies.Locked(True), None

    def check_token(self, token: bytes, now: Now) -> None:
        """Raise AuthenticationError unless the token is registered and has not expired."""
        digest = token_digest(token)
        self._lifetimes = {
            key: life
            for key, life in self._lifetimes.items()
            if not life.has_expired(now) and (not life.shell or self.is_running(life.shell))
        }
        if not any(hmac.compare_digest(known, digest) for known in self._lifetimes):
            raise AuthenticationError(
                "this terminal is locked; give the passphrase, or run `assent unlock`", code="terminal-locked"
            )

    def _unlock(self, request: Unlock, now: Now) -> replies.Unlocked:
        if not 0 < request.life_ms <= LONGEST_MS:
            raise UsageError("life_ms must be positive and at most one hour", code="invalid-field")
        # A node in a container cannot see the shell. Then only the name of the token's file binds it to that shell.
        shell = request.shell if request.shell and self.is_running(request.shell) else ""
        self._lifetimes[request.digest] = _Lifetime(request.life_ms, now, shell)
        return replies.Unlocked(request.life_ms)

    def _client(self) -> Identity:
        if self.client is None:
            raise AuthenticationError("this device has no client in the cluster", code="no-client-on-device")
        return self.client


def _check_signable(message: bytes, now: Now, client: bytes) -> None:
    """Raise AuthenticationError unless a token suffices to sign `message`: check its sender, kind and expiry."""
    if _is_stop_of(client, message):
        return
    try:
        header = header_of(message.removeprefix(SIGNATURE_DOMAIN))
    except BadMessage:
        raise passphrase_required() from None
    life_ms = MAX_REQUEST_LIFE_MS if header.kind is Kind.REQUEST else MAX_MESSAGE_LIFE_MS
    if (
        not message.startswith(SIGNATURE_DOMAIN)
        or header.sender != client
        or header.kind not in SIGNABLE_KINDS
        or header.expires_at_ms > now.wall_ms + life_ms
    ):
        raise passphrase_required()


def _is_stop_of(client: bytes, message: bytes) -> bool:
    """Return True for a statement of this client that only stops something, such as a withdrawal."""
    prefix = SIGNATURE_DOMAIN + STATEMENT_PURPOSE
    if not message.startswith(prefix):
        return False
    try:
        statement = decode(message.removeprefix(prefix), Statement)
    except ValueError:
        return False
    return statement.author == client and RULES[statement.kind].sort is Sort.STOP


def passphrase_required() -> AuthenticationError:
    """Return the error for an action that needs the passphrase even after `assent unlock`."""
    return AuthenticationError(
        "this action needs the passphrase, even in an unlocked terminal", code="passphrase-required"
    )


def token_digest(token: bytes) -> bytes:
    """Return the hash that the node stores in place of a token."""
    return tagged_hash("assent/session", token)
