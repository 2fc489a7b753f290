"""The key behind the host's Lightning node id. It holds no money."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256

from curve import Point, SecretScalar, ecdsa_recover, ecdsa_sign
from frost.locks import check_lock, make_lock, unlock_alone, unlock_secret

PURPOSE = 3
"""The purpose in the label of a node identity key. Those of a book's locks and of a preimage are 0 to 2."""


def shared_secret(ours: SecretScalar, theirs: Point) -> bytes:
    """Return the ECDH secret of BOLT 4. It protects one layer of one onion, and is ordinary bytes."""
    return sha256(ours.public_ecdh(theirs).to_bytes()).digest()


class NodeKey:
    """Lets the host peel onions and sign invoices. `secret` is for the handshake with a peer."""

    def __init__(self, secret: SecretScalar) -> None:
        self.secret = secret
        self.node_id = secret.point().to_bytes()

    def shared_secret(self, theirs: Point) -> bytes:
        """Return the secret that we share with the sender of an onion."""
        return shared_secret(self.secret, theirs)

    def sign(self, digest: bytes) -> bytes:
        """Return the ECDSA signature of a hash, followed by its recovery id."""
        compact, key = ecdsa_sign(self.secret, digest), self.secret.point()
        return compact + bytes([next(n for n in range(4) if ecdsa_recover(digest, compact, n) == key)])

    def lock(self, key: bytes, aux: bytes) -> bytes:
        """Return a lock of this key to the public key `key`. Its first 33 bytes are the node id."""
        return make_lock(self.secret, Point.from_bytes(key), identity_label(key, self.node_id), aux)

    def seal(self, other: NodeKey, aux: bytes) -> bytes:
        """Return another node key in a form that only this one opens."""
        return other.lock(self.node_id, aux)

    def unseal(self, sealed: bytes) -> NodeKey:
        """Return the key that `seal` was given. Raise ValueError if another key has sealed it."""
        return NodeKey(unlock_alone(self.secret, sealed, identity_label(self.node_id, sealed[:33])))


def identity_label(key: bytes, node_id: bytes) -> bytes:
    """Return the label of a node key's lock to `key`. Every field has a fixed length."""
    if len(key) != 33 or len(node_id) != 33:
        raise ValueError("a label needs a key and a node id of 33 bytes")
    return key + bytes([PURPOSE]) + node_id


def check_identity_lock(key: bytes, lock: bytes) -> None:
    """Raise ValueError unless whoever knew the lock's secret made it as a node key for the wallet with this key."""
    check_lock(lock, identity_label(key, lock[:33]))


def unlock_identity(t: int, key: bytes, lock: bytes, openings: Mapping[int, bytes]) -> NodeKey | None:
    """Return the node key, or None if fewer than t of the openings, by member, are right."""
    secret = unlock_secret(t, openings, lock, identity_label(key, lock[:33]))
    return None if secret is None else NodeKey(secret)
