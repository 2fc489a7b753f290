"""Generates the secrets of a BOLT 3 shachain in wipeable buffers. Only a dealer of channel secrets loads this."""

from collections.abc import Iterator
from hashlib import sha256

from curve.context import ffi
from curve.secret import SecretScalar


def shachain_secrets(last: SecretScalar, bits: int) -> Iterator[SecretScalar]:
    """Yield the per-commitment secrets of commitments 0 to 2**bits - 1, given that of the last.

    Each secret is wiped when the next is requested, except for `last`, which belongs to the caller.
    """
    for bit in reversed(range(bits)):
        child = _flip_and_hash(last, bit)
        try:
            yield from shachain_secrets(child, bit)
        finally:
            child.wipe()
    yield last


def shachain_secret(last: SecretScalar, bits: int, number: int) -> SecretScalar:
    """Return the secret of commitment `number`, for the caller to wipe, given that of commitment 2**bits - 1."""
    secret = last._copy()
    for bit in reversed(range(bits)):
        if not number >> bit & 1:
            parent, secret = secret, _flip_and_hash(secret, bit)
            parent.wipe()
    return secret


def _flip_and_hash(secret: SecretScalar, bit: int) -> SecretScalar:
    flipped = secret.masked((1 << bit).to_bytes(32, "little"))
    digest = sha256(ffi.buffer(flipped._live())).digest()
    flipped.wipe()
    try:
        return SecretScalar.from_bytes(digest)
    finally:
        # libsecp256k1 exports no plain SHA-256, and hashlib returns only bytes. Nothing else refers to this object.
        ffi.memmove(ffi.from_buffer(digest), bytes(32), 32)
