"""Encrypts a node's policy for the approver who asked, so that a coordinator does not learn its limits.

Each query has a key of its own, so an earlier answer cannot be replayed.
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.errors import StateError
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.messages.changes.policies import PolicyAnswer, PolicyQuery, ProfileText
from cluster.protocol.messages.codec import BadMessage, decode, encode
from cluster.protocol.messages.types import Count, Millis
from curve import Point, SecretScalar, tagged_hash


class ActivePolicy(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a node answers. Only the state `shown` has the other fields."""

    state: Literal["shown", "no-policy", "refused"]
    version: Count = 0
    since_ms: Millis = 0
    text: ProfileText = ""
    base: ProfileText = ""


def single_use_key(entropy: bytes) -> SecretScalar:
    """Return the secret key for one query or one answer."""
    return SecretScalar.derive("assent/policy/query/key", entropy)


def seal_policy(policy: ActivePolicy, query: PolicyQuery, person: bytes, entropy: bytes) -> PolicyAnswer:
    """Return the answer to a query. Raise BadMessage if the query's key is invalid."""
    secret = single_use_key(entropy)
    nonce = tagged_hash("assent/policy/query/nonce", entropy)[:NONCE_BYTES]
    sealed = seal_with_key(_shared(secret, query.key), encode(policy), context=query.node, nonce=nonce)
    return PolicyAnswer(person, secret.point().to_bytes(), sealed)


def open_policy(answer: PolicyAnswer, node: bytes, secret: SecretScalar) -> ActivePolicy:
    """Decrypt an answer that `node` has signed. Raise BadMessage unless it answers the query with this key."""
    try:
        return decode(unseal_with_key(_shared(secret, answer.key), answer.sealed, context=node), ActivePolicy)
    except (StateError, ValueError):
        raise BadMessage("letter-form", "a node's policy is malformed, or answers another query") from None


def _shared(secret: SecretScalar, key: bytes) -> bytes:
    try:
        point = Point.from_bytes(key)
    except ValueError:
        raise BadMessage("letter-form", "the key of a policy's query or answer is invalid") from None
    return SecretScalar.derive("assent/policy/query/cipher", secret.ecdh(point)).expose()
