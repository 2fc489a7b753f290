"""Seals a loop out's preimage and claim key. Only a signed claim takes the preimage out of this module."""

from __future__ import annotations

import hmac
import os
from contextlib import suppress
from hashlib import sha256

from msgspec import msgpack
from msgspec.structs import replace

from cluster.errors import StateError
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.loop_outs import LoopOutRecord
from curve import SecretScalar, schnorr_sign
from lightning.bolt3.tx import Tx
from taproot.spend import TapLeaf

__all__ = ["LoopSecrets", "sealing_key"]


def sealing_key(keys: ConnectionKeys) -> bytes:
    """Derive the key from the transport secret, the only secret that every kind of unlocked client has."""
    return hmac.digest(keys.transport().secret, b"assent/loop-out/sealing", "sha256")


class LoopSecrets:
    """A preimage and a claim key, made of 64 random bytes."""

    def __init__(self, secret: bytes) -> None:
        self._secret, self._key = secret, SecretScalar.from_bytes(secret[32:])
        self.payment_hash, self.claim_key = sha256(secret[:32]).digest(), self._key.point().to_bytes()

    @classmethod
    def of(cls, loop: LoopOutRecord, key: bytes) -> LoopSecrets:
        """Unseal the secrets of a record. Raise StateError if it was altered, or the key is another client's."""
        for sealed in loop.sealed:
            with suppress(StateError):
                return cls(unseal_with_key(key, sealed, context=_context(loop)))
        raise StateError(
            f"cannot decrypt loop out {loop.payment.hex()[:12]}: it was altered, or belongs to another seed",
            code="sealed-record-invalid",
        )

    def sealed_in(self, loop: LoopOutRecord, *keys: bytes) -> LoopOutRecord:
        """Return a new or changed record with the secrets sealed under each key."""
        sealed = (
            seal_with_key(key, self._secret, context=_context(loop), nonce=os.urandom(NONCE_BYTES))
            for key in keys
        )
        return replace(loop, sealed=tuple(sealed))

    def signed(self, claim: Tx, leaf: TapLeaf) -> bytes:
        """Return a claim with its witness, which is the same each time."""
        signature = schnorr_sign(self._key, claim.digest(0, leaf.script), bytes(32))
        return claim.witnessed((signature, self._secret[:32], leaf.script, leaf.control_block)).to_bytes()


def _context(loop: LoopOutRecord) -> bytes:
    # Whoever can only write records must not lower the terms, or pretend that the preimage is out.
    return msgpack.encode((loop.payment, loop.offer, loop.address_index, loop.claims))
