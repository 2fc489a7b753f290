"""Attestations of blocks, in the bytes of the crate txoo. All hashes are in internal byte order.

An attestation is the block hash (32), height (4), filter header (32), time in seconds (8) and a signature of their
SHA-256 (64), with little-endian numbers. The filter header chains the hashes of the oracle's filters from its own
first block. BIP 158's filters would not do, because nobody signs them.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from hashlib import sha256

from cluster.protocol.messages.oracles import Attested
from curve import SecretScalar, schnorr_sign, schnorr_verify

_LAYOUT = struct.Struct("<32sI32sQ")


@dataclass(frozen=True, slots=True)
class Attestation:
    """An oracle's claim that a block has the filter with this hash. `time_s` is 0 unless the block was its tip."""

    block_hash: bytes
    height: int
    filter_hash: bytes
    previous_header: bytes
    time_s: int

    @property
    def filter_header(self) -> bytes:
        """The hash that commits to this filter and to the oracle's earlier ones."""
        return hash256(self.filter_hash + self.previous_header)


def hash256(data: bytes) -> bytes:
    """Return the double SHA-256 of `data`, which for a filter is its `filter_hash`."""
    return sha256(sha256(data).digest()).digest()


def attest(secret: SecretScalar, claim: Attestation, aux_rand: bytes) -> Attested:
    """Sign an attestation."""
    signed = _LAYOUT.pack(claim.block_hash, claim.height, claim.filter_header, claim.time_s)
    signature = schnorr_sign(secret, sha256(signed).digest(), aux_rand)
    return Attested(signed + signature, claim.filter_hash, claim.previous_header)


def verify_attested(key: bytes, attested: Attested) -> Attestation | None:
    """Return the attestation if the oracle `key` signed it and its filter header follows from the two hashes."""
    signed, signature = attested.attestation[: _LAYOUT.size], attested.attestation[_LAYOUT.size :]
    if not schnorr_verify(key, sha256(signed).digest(), signature):
        return None
    block_hash, height, filter_header, time_s = _LAYOUT.unpack(signed)
    claim = Attestation(block_hash, height, attested.filter_hash, attested.previous_header, time_s)
    return claim if claim.filter_header == filter_header else None


def conflicts(first: Attestation, second: Attestation) -> bool:
    """Return True if two attestations of one oracle prove that it lied: one block with two filters or heights.

    Filter headers alone prove nothing, since an oracle that starts again at another block changes them all.
    """
    return first.block_hash == second.block_hash and (
        first.filter_hash != second.filter_hash or first.height != second.height
    )
