"""BOLT 8 for both roles, without I/O: the handshake, and the encryption of messages.

Static and ephemeral keys stay `SecretScalar`s. The symmetric keys of one connection are ordinary bytes.
"""

from __future__ import annotations

import hmac
from hashlib import sha256

from nacl.bindings import (
    crypto_aead_chacha20poly1305_ietf_decrypt,
    crypto_aead_chacha20poly1305_ietf_encrypt,
)
from nacl.exceptions import CryptoError

from curve import Point, SecretScalar
from lightning.wire.codec import WireError

_PROTOCOL = b"Noise_XK_secp256k1_ChaChaPoly_SHA256"
_VERSION = b"\x00"
_TAG_BYTES = 16
_USES_PER_KEY = 1000


def _hkdf(salt: bytes, material: bytes) -> tuple[bytes, bytes]:
    secret = hmac.digest(salt, material, "sha256")
    first = hmac.digest(secret, b"\x01", "sha256")
    return first, hmac.digest(secret, first + b"\x02", "sha256")


def _nonce(count: int) -> bytes:
    return bytes(4) + count.to_bytes(8, "little")


def _encrypt(key: bytes, count: int, associated: bytes, text: bytes) -> bytes:
    return crypto_aead_chacha20poly1305_ietf_encrypt(text, associated, _nonce(count), key)


def _decrypt(key: bytes, count: int, associated: bytes, sealed: bytes) -> bytes:
    try:
        return crypto_aead_chacha20poly1305_ietf_decrypt(sealed, associated, _nonce(count), key)
    except CryptoError:
        raise WireError("the peer's data fails authentication") from None


def _point(data: bytes) -> Point:
    try:
        return Point.from_bytes(data)
    except ValueError:
        raise WireError("a key in the handshake is not on the curve") from None


class _Direction:
    """The key of one direction, which is rotated after 1,000 uses."""

    def __init__(self, chain: bytes, key: bytes) -> None:
        self._chain, self._key, self._uses = chain, key, 0

    def use(self) -> tuple[bytes, int]:
        if self._uses == _USES_PER_KEY:
            (self._chain, self._key), self._uses = _hkdf(self._chain, self._key), 0
        self._uses += 1
        return self._key, self._uses - 1


class Cipher:
    """Encrypts and decrypts the messages of one connection. It is useless after it has raised WireError."""

    def __init__(self, chain: bytes, sending_key: bytes, receiving_key: bytes) -> None:
        self._out, self._in = _Direction(chain, sending_key), _Direction(chain, receiving_key)
        self._size: int | None = None

    @property
    def needs(self) -> int:
        """The number of bytes that `read` takes next."""
        return _TAG_BYTES + (2 if self._size is None else self._size)

    def write(self, message: bytes) -> bytes:
        """Return the encrypted length and the encrypted message, which has at most 65,535 bytes."""
        return b"".join(_encrypt(*self._out.use(), b"", part) for part in (len(message).to_bytes(2), message))

    def read(self, data: bytes) -> bytes | None:
        """Decrypt exactly `needs` bytes. Return None if they were a length, and otherwise the message."""
        part = _decrypt(*self._in.use(), b"", data)
        if self._size is None:
            self._size = int.from_bytes(part)
            return None
        self._size = None
        return part


class Handshake:
    """One side of the three acts. With `peer` it is the initiator, and without it the responder.

    Send `greeting`. Then, until `cipher` is set, give `read` exactly `needs` bytes and send what it returns.
    `ephemeral` must be random and serve once. It is wiped when the handshake is complete.
    """

    def __init__(self, identity: SecretScalar, ephemeral: SecretScalar, peer: Point | None = None) -> None:
        self._identity, self._ephemeral, self.peer = identity, ephemeral, peer
        self._chain = self._hash = sha256(_PROTOCOL).digest()
        self._key = b""
        self._mix(b"lightning")
        self._mix((identity.point() if peer is None else peer).to_bytes())
        self.cipher: Cipher | None = None
        self.needs = 50
        self.greeting = b"" if peer is None else self._write_ephemeral(peer)
        self._next = self._read_act_one if peer is None else self._read_act_two

    def read(self, act: bytes) -> bytes:
        """Check the peer's next act, and return ours, if any. Raise WireError if it is invalid."""
        if self.cipher is not None or len(act) != self.needs or act[:1] != _VERSION:
            raise WireError("the peer does not speak version 0 of the Lightning handshake")
        return self._next(act[1:])

    def _read_act_one(self, act: bytes) -> bytes:
        answer = self._write_ephemeral(self._read_ephemeral(act, self._identity))
        self.needs, self._next = 66, self._read_act_three
        return answer

    def _read_act_two(self, act: bytes) -> bytes:
        theirs = self._read_ephemeral(act, self._ephemeral)
        identity = self._seal(1, self._identity.point().to_bytes())
        self._agree(self._identity, theirs)
        answer = _VERSION + identity + self._seal(0, b"")
        self._finish(*_hkdf(self._chain, b""))
        return answer

    def _read_act_three(self, act: bytes) -> bytes:
        peer = _point(self._open(1, act[:-_TAG_BYTES]))
        self._agree(self._ephemeral, peer)
        self._open(0, act[-_TAG_BYTES:])
        self.peer = peer
        self._finish(*reversed(_hkdf(self._chain, b"")))
        return b""

    def _write_ephemeral(self, theirs: Point) -> bytes:
        ours = self._ephemeral.point().to_bytes()
        self._mix(ours)
        self._agree(self._ephemeral, theirs)
        return _VERSION + ours + self._seal(0, b"")

    def _read_ephemeral(self, act: bytes, ours: SecretScalar) -> Point:
        theirs = _point(act[:33])
        self._mix(act[:33])
        self._agree(ours, theirs)
        self._open(0, act[33:])
        return theirs

    def _finish(self, sending_key: bytes, receiving_key: bytes) -> None:
        self.cipher = Cipher(self._chain, sending_key, receiving_key)
        self._chain = self._key = b""
        self._ephemeral.wipe()

    def _mix(self, data: bytes) -> None:
        self._hash = sha256(self._hash + data).digest()

    def _agree(self, ours: SecretScalar, theirs: Point) -> None:
        shared = sha256(ours.public_ecdh(theirs).to_bytes()).digest()
        self._chain, self._key = _hkdf(self._chain, shared)

    def _seal(self, count: int, text: bytes) -> bytes:
        sealed = _encrypt(self._key, count, self._hash, text)
        self._mix(sealed)
        return sealed

    def _open(self, count: int, sealed: bytes) -> bytes:
        text = _decrypt(self._key, count, self._hash, sealed)
        self._mix(sealed)
        return text
