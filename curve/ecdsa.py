"""Single-key ECDSA signatures, for servers, Lightning invoices and gossip, and never for transactions."""

from curve.context import BYTES64, PUBKEY, context, ffi, lib, require, succeeded
from curve.point import Point
from curve.secret import SecretScalar


def ecdsa_sign(secret: SecretScalar, digest: bytes) -> bytes:
    """Sign a 32-byte hash with an RFC 6979 nonce. Return the compact signature (64 bytes) with low S.

    Raises:
        ValueError: the secret has been wiped, or `digest` is not 32 bytes.
    """
    if len(digest) != 32:
        raise ValueError("the digest must be 32 bytes")
    signature = ffi.new("secp256k1_ecdsa_signature *")
    require(lib.secp256k1_ecdsa_sign(context, signature, digest, secret._live(), ffi.NULL, ffi.NULL))
    compact = ffi.new(BYTES64)
    require(lib.secp256k1_ecdsa_signature_serialize_compact(context, compact, signature))
    return bytes(ffi.buffer(compact))


def ecdsa_verify(key: Point, digest: bytes, compact: bytes) -> bool:
    """Return True if `compact` is a signature of the 32-byte hash by `key`, with low S."""
    signature = ffi.new("secp256k1_ecdsa_signature *")
    return (
        (len(digest), len(compact), key.is_infinity) == (32, 64, False)
        and succeeded(lib.secp256k1_ecdsa_signature_parse_compact(context, signature, compact))
        and succeeded(lib.secp256k1_ecdsa_verify(context, signature, digest, key._key))
    )


def ecdsa_recover(digest: bytes, compact: bytes, recovery_id: int) -> Point | None:
    """Return the key that made this signature of the 32-byte hash, or None if there is none. S may be high."""
    signature, key = ffi.new("secp256k1_ecdsa_recoverable_signature *"), ffi.new(PUBKEY)
    is_found = (
        (len(digest), len(compact)) == (32, 64)
        and 0 <= recovery_id <= 3
        and succeeded(
            lib.secp256k1_ecdsa_recoverable_signature_parse_compact(context, signature, compact, recovery_id)
        )
        and succeeded(lib.secp256k1_ecdsa_recover(context, key, signature, digest))
    )
    return Point(key) if is_found else None
