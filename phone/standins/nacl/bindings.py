"""libsodium's functions under PyNaCl's names. 64-bit lengths are passed as c_ulonglong."""

from ctypes import c_char_p, c_ulonglong, c_void_p, create_string_buffer

from cface import lib

from nacl.exceptions import BadSignatureError, CryptoError

_encrypt = lib.crypto_aead_xchacha20poly1305_ietf_encrypt
_encrypt.argtypes = [
    c_void_p,
    c_void_p,
    c_char_p,
    c_ulonglong,
    c_char_p,
    c_ulonglong,
    c_void_p,
    c_char_p,
    c_char_p,
]
_decrypt = lib.crypto_aead_xchacha20poly1305_ietf_decrypt
_decrypt.argtypes = [
    c_void_p,
    c_void_p,
    c_void_p,
    c_char_p,
    c_ulonglong,
    c_char_p,
    c_ulonglong,
    c_char_p,
    c_char_p,
]
_verify = lib.crypto_sign_ed25519_verify_detached
_verify.argtypes = [c_char_p, c_char_p, c_ulonglong, c_char_p]
_sign = lib.crypto_sign_ed25519_detached
_sign.argtypes = [c_void_p, c_void_p, c_char_p, c_ulonglong, c_char_p]


def crypto_sign_open(signed, key):
    """Verify a signed message and return the message. Raise BadSignatureError if it is invalid."""
    if len(signed) < 64 or len(key) != 32:
        raise BadSignatureError("Signature was forged or corrupt")
    message = bytes(signed[64:])
    if _verify(bytes(signed[:64]), message, len(message), bytes(key)):
        raise BadSignatureError("Signature was forged or corrupt")
    return message


def crypto_scalarmult_base(secret):
    """Return the X25519 public key for a 32-byte secret key."""
    out = create_string_buffer(32)
    lib.crypto_scalarmult_curve25519_base(out, bytes(secret))
    return out.raw


def crypto_aead_xchacha20poly1305_ietf_encrypt(message, aad, nonce, key):
    """Encrypt `message` and return the ciphertext followed by its authentication tag."""
    if len(nonce) != 24 or len(key) != 32:
        raise ValueError("the nonce must be 24 bytes and the key 32 bytes")
    aad = aad or b""
    out = create_string_buffer(len(message) + 16)
    _encrypt(out, None, bytes(message), len(message), bytes(aad), len(aad), None, bytes(nonce), bytes(key))
    return out.raw


def crypto_aead_xchacha20poly1305_ietf_decrypt(sealed, aad, nonce, key):
    """Decrypt `sealed` and return the message. Raise CryptoError if authentication fails."""
    if len(nonce) != 24 or len(key) != 32:
        raise ValueError("the nonce must be 24 bytes and the key 32 bytes")
    aad = aad or b""
    if len(sealed) < 16:
        raise CryptoError("Decryption failed")
    out = create_string_buffer(max(1, len(sealed) - 16))
    if _decrypt(out, None, None, bytes(sealed), len(sealed), bytes(aad), len(aad), bytes(nonce), bytes(key)):
        raise CryptoError("Decryption failed")
    return out.raw[: len(sealed) - 16]


def sign_detached(message, secret64):
    """Return the Ed25519 signature of `message` (64 bytes)."""
    out = create_string_buffer(64)
    _sign(out, None, bytes(message), len(message), secret64)
    return out.raw


def seed_keypair(seed):
    """Return the Ed25519 public key and libsodium's 64-byte secret key for `seed`."""
    public, secret = create_string_buffer(32), create_string_buffer(64)
    lib.crypto_sign_ed25519_seed_keypair(public, secret, bytes(seed))
    return public.raw, secret.raw
