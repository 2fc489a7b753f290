"""Encrypts and pads the objects that a node sends to a state store, and gives them opaque names.

An object is

    "assent/store" (12) | release (1) | owner tag (16) | name (32) | version (8) || nonce (24) | ciphertext and tag

Everything before `||`, and the store id, is associated data, so an object decrypts only for its own store, name and
version. The cleartext header lets a reader report why an object is wrong. The plaintext is a length, the data, and
zero padding up to a power of two. No release changes this envelope, so that each can tell who wrote an object.
"""

from __future__ import annotations

import hashlib
import hmac
from dataclasses import dataclass, field

from cluster.errors import StateError
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.protocol import KeyValue
from cluster.protocol.keys.sealed import seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.release import RELEASE, newer_data_text

__all__ = ["LEAST_BYTES", "Sealer", "batch_role", "default_store_id", "padded_size"]

LEAST_BYTES = 4096
"""The minimum size of a padded plaintext. Larger sizes double from here."""

HEAD_ROLE = b"head"

_MAGIC = b"assent/store"
_TAG_BYTES = 16
_NAME_BYTES = 32
_CLEAR = len(_MAGIC) + 1 + _TAG_BYTES + _NAME_BYTES + 8
_LENGTH_BYTES = 8


def batch_role(index: int) -> bytes:
    """Return the internal label of a batch of records. The batch's key in the remote store is a hash of this label."""
    return b"batch" + index.to_bytes(8, "big")


def default_store_id(keys: Keys) -> str:
    """Derive the default store id from the seed, so that the seed phrase alone can find the node's objects."""
    return f"assent-{_keyed(keys.state_store_key('naming'), b'store id', b'').hex()[:32]}"


def padded_size(size: int) -> int:
    """Return the padded plaintext size for `size` bytes of data."""
    return max(LEAST_BYTES, 1 << (size + _LENGTH_BYTES - 1).bit_length())


@dataclass(frozen=True, slots=True)
class Sealer:
    """Encrypts and decrypts the objects that make up one node's remote backup (state store)."""

    store_id: str
    sealing_key: bytes = field(repr=False)
    naming_key: bytes = field(repr=False)

    @classmethod
    def of(cls, keys: Keys, store_id: str) -> Sealer:
        """Create the encrypter for the remote backup `store_id`, with keys derived from the node's seed."""
        return cls(store_id, keys.state_store_key("sealing"), keys.state_store_key("naming"))

    @property
    def owner_tag(self) -> bytes:
        """The cleartext tag on every object, which identifies this node and this store."""
        return self._name_of(b"owner")[:_TAG_BYTES]

    def name(self, role: bytes) -> str:
        """Return the key under which the object labelled `role` is stored. It is a keyed hash, to hide the label."""
        return self._name_of(role).hex()

    def seal(self, role: bytes, replaces: int, data: bytes, nonce: bytes) -> KeyValue:
        """Encrypt `data` for upload over version `replaces` (0 if new). `nonce` is 24 fresh random bytes."""
        name = self._name_of(role)
        clear = _MAGIC + bytes([RELEASE]) + self.owner_tag + name + (replaces + 1).to_bytes(8, "big")
        plain = len(data).to_bytes(_LENGTH_BYTES, "big") + data
        plain = plain.ljust(padded_size(len(data)), b"\0")
        sealed = seal_with_key(self.sealing_key, plain, context=self._context(clear), nonce=nonce)
        return KeyValue(name.hex(), replaces, clear + sealed)

    def open(self, role: bytes, found: KeyValue) -> bytes:
        """Decrypt a downloaded object. Raise StoreFault if it was altered or is not the one labelled `role`."""
        clear, sealed = found.value[:_CLEAR], found.value[_CLEAR:]
        if len(clear) < _CLEAR or not clear.startswith(_MAGIC):
            raise StoreFault(Code.DAMAGED, "the store holds an object that Assent did not write")
        offset = len(_MAGIC) + 1
        if clear[offset : offset + _TAG_BYTES] != self.owner_tag:
            raise StoreFault(Code.SWAPPED, "the store holds an object that belongs to another node or store")
        try:
            plain = unseal_with_key(self.sealing_key, sealed, context=self._context(clear))
        except StateError:
            raise StoreFault(Code.DAMAGED, "the store holds an object that was altered") from None
        if (release := clear[len(_MAGIC)]) > RELEASE:  # checked only now, so that the store cannot claim it
            raise StoreFault(Code.NEWER, newer_data_text("the store", release))
        name_and_version = clear[offset + _TAG_BYTES :]
        if name_and_version != self._name_of(role) + found.version.to_bytes(8, "big"):
            raise StoreFault(Code.MIXED, "the store returned an object with the wrong name or version")
        size = int.from_bytes(plain[:_LENGTH_BYTES], "big")
        return plain[_LENGTH_BYTES : _LENGTH_BYTES + size]

    def _name_of(self, role: bytes) -> bytes:
        return _keyed(self.naming_key, b"name", self.store_id.encode(), role)

    def _context(self, clear: bytes) -> bytes:
        store = self.store_id.encode()
        return b"state store" + len(store).to_bytes(2, "big") + store + clear


def _keyed(key: bytes, *parts: bytes) -> bytes:
    """Return the HMAC-SHA256 of the length-prefixed parts."""
    message = b"".join(len(part).to_bytes(2, "big") + part for part in parts)
    return hmac.digest(key, message, hashlib.sha256)
