"""Route blinding (BOLT 4): paths that hide every node but the first."""

from __future__ import annotations

import hmac
from collections.abc import Mapping, Sequence

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from curve import Point, Scalar, SecretScalar
from lightning.node_key import NodeKey, shared_secret
from lightning.onion.packet import next_factor
from lightning.wire.codec import Reader, WireError, write_records
from taproot.lightning.blinded_paths import BlindedPath

NEXT_NODE, PATH_ID, NEXT_KEY = 4, 6, 8


def blind(hops: Sequence[tuple[bytes, Mapping[int, bytes]]], key: SecretScalar) -> tuple[BlindedPath, bytes]:
    """Return the path for pairs of node id and records, and the path key that its last node gets. `key` serves once."""
    path_keys, blinded = [], []
    for node, records in hops:
        point, path_key = Point.from_bytes(node), key.point()
        secret = shared_secret(key, point)
        sealed = _cipher(secret).encrypt(bytes(12), write_records(records.items()), None)
        blinded.append(((_id_factor(secret) * point).to_bytes(), sealed))
        path_keys.append(path_key.to_bytes())
        key = key.mul(next_factor(path_key, secret))
    return BlindedPath(hops[0][0], path_keys[0], tuple(blinded)), path_keys[-1]


class Unblinded:
    """A node's place in a path. `key` belongs to its blinded id, and peels the onion."""

    def __init__(self, node: NodeKey, path_key: bytes) -> None:
        self._path_key = Point.from_bytes(path_key)
        self._secret = node.shared_secret(self._path_key)
        self.key = NodeKey(node.secret.mul(_id_factor(self._secret)))

    def read(self, sealed: bytes) -> dict[int, bytes]:
        """Return the records that the path's maker wrote for this node. Raise WireError for any other bytes."""
        try:
            return dict(Reader(_cipher(self._secret).decrypt(bytes(12), sealed, None)).records())
        except InvalidTag:
            raise WireError("the data of a blinded path is not for this node") from None

    def next_path_key(self, records: Mapping[int, bytes]) -> bytes:
        """Return the path key of the next node."""
        return (
            records.get(NEXT_KEY) or (next_factor(self._path_key, self._secret) * self._path_key).to_bytes()
        )


def _cipher(secret: bytes) -> ChaCha20Poly1305:
    return ChaCha20Poly1305(hmac.digest(b"rho", secret, "sha256"))


def _id_factor(secret: bytes) -> Scalar:
    return Scalar.from_bytes_reduced(hmac.digest(b"blinded_node_id", secret, "sha256"))
