"""Authenticate the owner's control requests by a signature of the node's identity key over a fresh challenge."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import AuthenticationError
from cluster.protocol.machine.step import Now
from curve import tagged_hash

__all__ = ["Challenges", "proof_message", "proof_of"]

Request = Mapping[str, object]
Facts = dict[str, object]

PROOF_DOMAIN = b"assent/owner/v1\x00"  # neither this nor the tag of messages may be a prefix of the other

CHALLENGE_LIFE_MS = 120_000
"""The lifetime of a challenge: just long enough for the passphrase's key derivation on a slow machine."""

MAX_CHALLENGES = 16
"""The maximum number of outstanding challenges. The oldest is dropped first."""


def proof_message(request: Request) -> bytes:
    """Return the bytes the owner signs: a domain tag, then the request without `proof` as JSON with sorted keys."""
    body = {key: value for key, value in request.items() if key != "proof"}
    return PROOF_DOMAIN + json.dumps(body, sort_keys=True, ensure_ascii=True).encode()


def proof_of(request: Request, sign: Callable[[bytes], bytes]) -> Facts:
    """Sign a control request as the owner, adding the field `proof`. Set the node's `challenge` in it beforehand."""
    return {**request, "proof": sign(proof_message(request)).hex()}


class Challenges:
    """The challenges that a node has issued for its owner to sign. Each works once, within `CHALLENGE_LIFE_MS`."""

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._expires_ms: dict[str, int] = {}

    def fresh(self, now: Now, entropy: bytes) -> str:
        """Issue a new challenge, in hex."""
        challenge = tagged_hash("assent/owner/challenge", entropy).hex()
        self._expires_ms[challenge] = now.monotonic_ms + CHALLENGE_LIFE_MS
        while len(self._expires_ms) > MAX_CHALLENGES:
            self._expires_ms.pop(next(iter(self._expires_ms)))
        return challenge

    def check(self, request: Request, now: Now) -> None:
        """Use up the request's challenge. Raise AuthenticationError if it expired or the owner did not sign it."""
        expires_ms = self._expires_ms.pop(str(request.get("challenge", "")), 0)
        if expires_ms < now.monotonic_ms:
            raise AuthenticationError(
                "the challenge is unknown or has expired; run the command again", code="challenge-expired"
            )
        try:
            VerifyKey(self._key).verify(proof_message(request), bytes.fromhex(str(request.get("proof", ""))))
        except (BadSignatureError, ValueError):
            raise AuthenticationError(
                "the request is not signed by this node's owner", code="invalid-proof"
            ) from None
