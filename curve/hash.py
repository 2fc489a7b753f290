"""BIP 340 tagged hashes."""

from functools import lru_cache
from hashlib import sha256
from typing import Protocol, Self

from curve.scalar import Scalar


class _State(Protocol):
    def copy(self) -> Self: ...
    def update(self, data: bytes, /) -> None: ...
    def digest(self) -> bytes: ...


@lru_cache(maxsize=256)
def _midstate(tag: str) -> _State:
    prefix = sha256(tag.encode()).digest()
    return sha256(prefix + prefix)


def tagged_hash(tag: str, *parts: bytes) -> bytes:
    """Return the BIP 340 tagged hash SHA256(SHA256(tag) || SHA256(tag) || parts…), 32 bytes.

    Use it for public data only, since Python's memory cannot be wiped. For secrets use `SecretScalar.derive`.
    """
    state = _midstate(tag).copy()
    state.update(b"".join(parts))
    return state.digest()


def hash_to_scalar(tag: str, *parts: bytes) -> Scalar:
    """Return a tagged hash as a public scalar modulo the group order (`scalar_from_bytes_wrapping`)."""
    return Scalar.from_bytes_reduced(tagged_hash(tag, *parts))
