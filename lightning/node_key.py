"""The key behind the host's Lightning node id. It holds no money."""

from __future__ import annotations

from hashlib import sha256

from curve import Point, SecretScalar, ecdsa_recover, ecdsa_sign


def shared_secret(ours: SecretScalar, theirs: Point) -> bytes:
    """Return the ECDH secret of BOLT 4. It protects one layer of one onion, and is ordinary bytes."""
    return sha256(ours.public_ecdh(theirs).to_bytes()).digest()


class NodeKey:
    """Lets the host peel onions and sign invoices, without giving it the key."""

    def __init__(self, secret: SecretScalar) -> None:
        self._secret = secret
        self.node_id = secret.point().to_bytes()

    def shared_secret(self, theirs: Point) -> bytes:
        """Return the secret that we share with the sender of an onion."""
        return shared_secret(self._secret, theirs)

    def sign(self, digest: bytes) -> bytes:
        """Return the ECDSA signature of a hash, followed by its recovery id."""
        compact, key = ecdsa_sign(self._secret, digest), self._secret.point()
        return compact + bytes([next(n for n in range(4) if ecdsa_recover(digest, compact, n) == key)])
