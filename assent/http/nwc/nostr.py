"""Nostr's events and filters (NIP-01, NIP-40), and its two ciphers (NIP-44 version 2, NIP-04)."""

from __future__ import annotations

import hmac
import os
from base64 import b64decode, b64encode
from hashlib import sha256
from typing import Annotated

from cryptography.hazmat.primitives import hashes, padding
from cryptography.hazmat.primitives.ciphers import Cipher, CipherContext, algorithms, modes
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand
from msgspec import Meta, Struct, field, json
from msgspec.structs import replace

from curve import Point, SecretScalar, schnorr_sign, schnorr_verify

__all__ = ["WINDOW_S", "Conversation", "Filter", "NostrEvent"]

WINDOW_S = 600
"""An event that is dated this far from our clock is dropped."""

_Hex32 = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
_Number = Annotated[int, Meta(ge=0, lt=2**53)]


class NostrEvent(Struct, frozen=True):
    """An event. Decoding checks only its form."""

    id: _Hex32
    pubkey: _Hex32
    created_at: _Number
    kind: _Number
    tags: list[list[str]]
    content: str
    sig: Annotated[str, Meta(pattern=r"\A[0-9a-f]{128}\Z")]

    def digest(self) -> bytes:
        """Return what the id must be."""
        return sha256(
            json.encode([0, self.pubkey, self.created_at, self.kind, self.tags, self.content])
        ).digest()

    def is_signed_by(self, pubkey: str) -> bool:
        """Return True if the author is `pubkey`, and the id and the signature are right."""
        is_whole = self.pubkey == pubkey and self.digest().hex() == self.id
        return is_whole and schnorr_verify(*map(bytes.fromhex, (pubkey, self.id, self.sig)))

    def is_current(self, now_s: int) -> bool:
        """Return True if the event is dated about now, and has not expired. An unreadable expiry has passed."""
        ends = (int(end) if end.isdecimal() and len(end) < 20 else 0 for end in self.tagged("expiration"))
        return abs(self.created_at - now_s) < WINDOW_S and all(now_s < end for end in ends)

    def tagged(self, name: str) -> list[str]:
        """Return the value of each tag of this name."""
        return [tag[1] for tag in self.tags if len(tag) > 1 and tag[0] == name]


class Filter(Struct, frozen=True, forbid_unknown_fields=True):
    """The events that a subscription wants."""

    ids: frozenset[_Hex32] | None = None
    authors: frozenset[_Hex32] | None = None
    readers: frozenset[_Hex32] | None = field(default=None, name="#p")
    requests: frozenset[_Hex32] | None = field(default=None, name="#e")
    kinds: frozenset[_Number] | None = None
    since: _Number | None = None
    until: _Number | None = None
    limit: _Number | None = None

    def matches(self, event: NostrEvent) -> bool:
        """Return True if the event is wanted. A filter that names no key and no event gets nothing."""
        return (
            any((self.ids, self.authors, self.readers, self.requests))
            and (not self.kinds or event.kind in self.kinds)
            and (not self.ids or event.id in self.ids)
            and (not self.authors or event.pubkey in self.authors)
            and not (self.requests and self.requests.isdisjoint(event.tagged("e")))
            and not (self.readers and self.readers.isdisjoint(event.tagged("p")))
            and (self.since or 0) <= event.created_at <= (self.until or event.created_at)
        )


class Conversation:
    """Signs and encrypts between our key and one other. `ours` and `theirs` are the public keys, in hex."""

    def __init__(self, key: SecretScalar, theirs: bytes) -> None:
        self.ours, self.theirs = key.point().xonly().hex(), theirs.hex()
        self._key, self._shared = key, key.ecdh_x(Point.from_xonly(theirs))

    def sign(self, kind: int, at_s: int, content: str, *tags: list[str]) -> NostrEvent:
        """Return an event that is addressed to the other key."""
        event = NostrEvent("", self.ours, at_s, kind, [["p", self.theirs], *tags], content, "")
        digest = event.digest()
        return replace(event, id=digest.hex(), sig=schnorr_sign(self._key, digest, os.urandom(32)).hex())

    def encrypt(self, plain: bytes, *, is_nip44: bool) -> str:
        """Return an event's content. Raise ValueError if NIP-44 cannot carry this length."""
        if is_nip44:
            stream, mac_key = self._nip44(nonce := os.urandom(32))
            body = nonce + stream.update(_padded(plain))
            return b64encode(b"\2" + body + hmac.digest(mac_key, body, "sha256")).decode()
        iv, padder = os.urandom(16), padding.PKCS7(128).padder()
        blocks = Cipher(algorithms.AES(self._shared), modes.CBC(iv)).encryptor()
        data = blocks.update(padder.update(plain) + padder.finalize())
        return f"{b64encode(data).decode()}?iv={b64encode(iv).decode()}"

    def decrypt(self, content: str) -> tuple[bytes, bool]:
        """Return the text, and True for NIP-44, or raise ValueError. Verify the event first: NIP-04 has no MAC."""
        data, *iv = (b64decode(part, validate=True) for part in content.split("?iv=", 1))
        if iv:
            blocks = Cipher(algorithms.AES(self._shared), modes.CBC(iv[0])).decryptor()
            padder = padding.PKCS7(128).unpadder()
            return padder.update(blocks.update(data) + blocks.finalize()) + padder.finalize(), False
        stream, mac_key = self._nip44(data[1:33])
        if data[:1] == b"\2" and hmac.compare_digest(data[-32:], hmac.digest(mac_key, data[1:-32], "sha256")):
            padded = stream.update(data[33:-32])
            if _padded(plain := padded[2 : 2 + int.from_bytes(padded[:2])]) == padded:
                return plain, True
        raise ValueError("the content is not NIP-44, version 2")

    def _nip44(self, nonce: bytes) -> tuple[CipherContext, bytes]:
        keys = HKDFExpand(hashes.SHA256(), 76, nonce).derive(hmac.digest(b"nip44-v2", self._shared, "sha256"))
        return Cipher(algorithms.ChaCha20(keys[:32], bytes(4) + keys[32:44]), None).encryptor(), keys[44:]


def _padded(plain: bytes) -> bytes:
    if not 0 < len(plain) < 2**16:
        raise ValueError("NIP-44 carries 1 to 65,535 bytes")
    chunk = max(32, (1 << (len(plain) - 1).bit_length()) // 8)
    return len(plain).to_bytes(2) + plain + bytes(-len(plain) % chunk)
