"""Single-key ECDSA signatures, used to authenticate to servers and never for transactions."""

from curve.context import BYTES64, context, ffi, lib, require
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
