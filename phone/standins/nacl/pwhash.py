"""Argon2id, used to stretch a roster's fingerprint."""

from ctypes import c_char_p, c_int, c_size_t, c_ulonglong, c_void_p, create_string_buffer

from cface import lib

from nacl.exceptions import CryptoError

_argon2id = lib.crypto_pwhash_argon2id
_argon2id.argtypes = [c_void_p, c_ulonglong, c_char_p, c_ulonglong, c_char_p, c_ulonglong, c_size_t, c_int]


class argon2id:
    """`nacl.pwhash.argon2id`, of which only `kdf` is used."""

    @staticmethod
    def kdf(size, password, salt, opslimit, memlimit):
        """Derive a key of `size` bytes from `password`."""
        out = create_string_buffer(size)
        if _argon2id(out, size, bytes(password), len(password), bytes(salt), opslimit, memlimit, 2):
            raise CryptoError("Unexpected library error")
        return out.raw
