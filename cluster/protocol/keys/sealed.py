"""Encrypts (seals) secrets at rest, under a passphrase or under a key derived from the seed.

This module does no I/O: salts and nonces are arguments, and `cluster.io.storage` handles the files. A sealed blob is

    "assent/sealed" (13) | version (1) | purpose (16, zero-padded ASCII) | Argon2id memory in KiB (4) | passes (4)
    | salt (16) | nonce (24) || XChaCha20-Poly1305 ciphertext and tag | checksum of all preceding bytes (8)

with big-endian numbers. Everything before `||` is associated data. The checksum only distinguishes accidental
corruption from a wrong passphrase. The authentication tag is what detects tampering.
"""

from __future__ import annotations

import unicodedata

from msgspec import Struct
from nacl.bindings import (
    crypto_aead_xchacha20poly1305_ietf_decrypt,
    crypto_aead_xchacha20poly1305_ietf_encrypt,
)
from nacl.exceptions import CryptoError
from nacl.pwhash import argon2id

from cluster.errors import ConfigError, StateError, UsageError, WrongPassphrase
from curve import tagged_hash

__all__ = [
    "KdfCost",
    "DEFAULT_COST",
    "MINIMUM_COST",
    "MAXIMUM_COST",
    "MAX_SEALED_BYTES",
    "SALT_BYTES",
    "NONCE_BYTES",
    "cost_of",
    "passphrase_bytes",
    "seal",
    "unseal",
    "seal_with_key",
    "unseal_with_key",
]

SALT_BYTES = 16
NONCE_BYTES = 24

MAX_SEALED_BYTES = 1024 * 1024
"""The maximum size of a sealed file."""

_MAGIC = b"assent/sealed"
_VERSION = 1
_PURPOSE_BYTES = 16
_CHECKSUM_BYTES = 8
_TAG_BYTES = 16
_HEADER = len(_MAGIC) + 1 + _PURPOSE_BYTES + 4 + 4 + SALT_BYTES + NONCE_BYTES
_OVERHEAD = _HEADER + _TAG_BYTES + _CHECKSUM_BYTES


class KdfCost(Struct, frozen=True):
    """The Argon2id parameters that set the cost of one passphrase guess."""

    memory_kib: int
    passes: int


DEFAULT_COST = KdfCost(256 * 1024, 3)
"""The default Argon2id cost: 256 MiB and three passes."""

MINIMUM_COST = KdfCost(19 * 1024, 2)
"""The lowest cost accepted when sealing or unsealing. A cheaper file is too easy to brute-force."""

MAXIMUM_COST = KdfCost(1024 * 1024, 10)
"""The highest cost accepted, so that a hostile file cannot exhaust memory or CPU time."""


def passphrase_bytes(text: str) -> bytes:
    """Encode a passphrase as NFC-normalized UTF-8, which is the same on every system. Raise UsageError if empty."""
    if not text:
        raise UsageError("the passphrase is empty")
    return unicodedata.normalize("NFC", text).encode()


def seal(
    secret: bytes,
    passphrase: bytes,
    *,
    purpose: str,
    salt: bytes,
    nonce: bytes,
    cost: KdfCost = DEFAULT_COST,
) -> bytes:
    """Encrypt a secret under a passphrase.

    Args:
        secret: the plaintext.
        passphrase: the non-empty result of `passphrase_bytes`.
        purpose: a label of 1 to 16 ASCII characters, which `unseal` must be given too.
        salt: 16 fresh random bytes.
        nonce: 24 fresh random bytes.
        cost: between MINIMUM_COST and MAXIMUM_COST.

    Raises:
        ValueError: a size or the cost is out of bounds.
        ConfigError: there is not enough memory for the key derivation.
    """
    if not passphrase:
        raise ValueError("the passphrase is empty")
    if len(salt) != SALT_BYTES or len(nonce) != NONCE_BYTES:
        raise ValueError("the salt must be 16 bytes and the nonce 24 bytes")
    if len(secret) > MAX_SEALED_BYTES - _OVERHEAD:
        raise ValueError(f"the secret is too large to seal (limit {MAX_SEALED_BYTES - _OVERHEAD} bytes)")
    fault = _cost_fault(cost)
    if fault:
        raise ValueError(fault)
    header = b"".join(
        (
            _MAGIC,
            bytes([_VERSION]),
            _padded(purpose),
            cost.memory_kib.to_bytes(4, "big"),
            cost.passes.to_bytes(4, "big"),
            salt,
            nonce,
        )
    )
    key = _derive_key(passphrase, salt, cost)
    sealed = header + crypto_aead_xchacha20poly1305_ietf_encrypt(secret, header, nonce, key)
    return sealed + _checksum(sealed)


def unseal(blob: bytes, passphrase: bytes, *, purpose: str) -> bytes:
    """Decrypt a blob made by `seal`.

    Raises:
        WrongPassphrase: decryption failed.
        StateError: the blob is not a sealed file, is corrupt, or has the wrong version, purpose or cost.
        ConfigError: there is not enough memory for the key derivation.
    """
    cost, salt, nonce = _read_header(blob, purpose)
    key = _derive_key(passphrase, salt, cost)
    try:
        return crypto_aead_xchacha20poly1305_ietf_decrypt(
            blob[_HEADER:-_CHECKSUM_BYTES], blob[:_HEADER], nonce, key
        )
    except CryptoError:
        raise WrongPassphrase("wrong passphrase") from None


def cost_of(blob: bytes, *, purpose: str) -> KdfCost:
    """Return the cost with which a blob was sealed. Raise StateError like `unseal`."""
    return _read_header(blob, purpose)[0]


def seal_with_key(key: bytes, secret: bytes, *, context: bytes, nonce: bytes) -> bytes:
    """Encrypt a small secret under a derived 32-byte key.

    `context` is authenticated and binds the blob to its use. `nonce` must be 24 fresh random bytes.
    """
    if len(key) != 32 or len(nonce) != NONCE_BYTES:
        raise ValueError("the key must be 32 bytes and the nonce 24 bytes")
    return nonce + crypto_aead_xchacha20poly1305_ietf_encrypt(secret, _key_context(context), nonce, key)


def unseal_with_key(key: bytes, blob: bytes, *, context: bytes) -> bytes:
    """Decrypt a blob made by `seal_with_key`. Raise StateError if it was altered or the key or context differs."""
    if len(key) != 32:
        raise ValueError("the key must be 32 bytes")
    try:
        nonce, ciphertext = blob[:NONCE_BYTES], blob[NONCE_BYTES:]
        return crypto_aead_xchacha20poly1305_ietf_decrypt(ciphertext, _key_context(context), nonce, key)
    except (CryptoError, ValueError, TypeError):
        raise StateError(
            "cannot decrypt a sealed record: it was altered or belongs to another seed",
            code="sealed-record-invalid",
        ) from None


def _read_header(blob: bytes, purpose: str) -> tuple[KdfCost, bytes, bytes]:
    if not blob.startswith(_MAGIC) or len(blob) <= len(_MAGIC):
        raise StateError("not an Assent sealed file; check the path", code="not-a-sealed-file")
    version = blob[len(_MAGIC)]
    if version != _VERSION:
        raise StateError(
            f"unsupported sealed file version {version}; this program reads version {_VERSION}",
            code="unsupported-version",
        )
    if not _OVERHEAD <= len(blob) <= MAX_SEALED_BYTES:
        raise StateError(
            "the sealed file is truncated or too long; restore it from a backup", code="sealed-file-corrupt"
        )
    if _checksum(blob[:-_CHECKSUM_BYTES]) != blob[-_CHECKSUM_BYTES:]:
        raise StateError("the sealed file is corrupt; restore it from a backup", code="sealed-file-corrupt")
    offset = len(_MAGIC) + 1
    stored_purpose = blob[offset : offset + _PURPOSE_BYTES]
    if stored_purpose != _padded(purpose):
        name = stored_purpose.rstrip(b"\0").decode("ascii", "replace")
        raise StateError(
            f"wrong kind of sealed file: its purpose is '{name}', expected '{purpose}'",
            code="sealed-file-purpose",
        )
    offset += _PURPOSE_BYTES
    cost = KdfCost(
        int.from_bytes(blob[offset : offset + 4], "big"), int.from_bytes(blob[offset + 4 : offset + 8], "big")
    )
    fault = _cost_fault(cost)
    if fault:
        raise StateError(f"cannot use the sealed file: {fault}", code="kdf-cost-out-of-range")
    offset += 8
    return cost, blob[offset : offset + SALT_BYTES], blob[offset + SALT_BYTES : _HEADER]


def _padded(purpose: str) -> bytes:
    raw = purpose.encode("ascii")
    if not 1 <= len(raw) <= _PURPOSE_BYTES or b"\0" in raw:
        raise ValueError("the purpose must be 1 to 16 ASCII characters")
    return raw.ljust(_PURPOSE_BYTES, b"\0")


def _checksum(data: bytes) -> bytes:
    return tagged_hash("assent/sealed/checksum", data)[:_CHECKSUM_BYTES]


def _cost_fault(cost: KdfCost) -> str:
    """Return the reason why `cost` is out of bounds, or "" if it is valid."""
    if cost.memory_kib < MINIMUM_COST.memory_kib or cost.passes < MINIMUM_COST.passes:
        return "the key derivation cost is below the minimum of 19 MiB and two passes"
    if cost.memory_kib > MAXIMUM_COST.memory_kib or cost.passes > MAXIMUM_COST.passes:
        return "the key derivation cost is above the maximum of 1 GiB and ten passes"
    return ""


def _derive_key(passphrase: bytes, salt: bytes, cost: KdfCost) -> bytes:
    try:
        return argon2id.kdf(32, passphrase, salt, opslimit=cost.passes, memlimit=cost.memory_kib * 1024)
    except (CryptoError, MemoryError):
        mebibytes = cost.memory_kib // 1024
        raise ConfigError(
            f"cannot allocate {mebibytes} MiB of memory for the key derivation; free some memory and try again",
            code="out-of-memory",
        ) from None


def _key_context(context: bytes) -> bytes:
    return tagged_hash("assent/sealed/context", context)
