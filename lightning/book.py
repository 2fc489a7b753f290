"""A book: the locked per-commitment secrets and exit secrets of one channel, under a dealer's signature."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.values import U63, Bytes32, Bytes64, LockBytes, Value

MIN_BITS, DEFAULT_BITS, MAX_BITS = 9, 16, 18
"""A book has 2**bits locks of each kind."""


class BookHeader(Value, frozen=True):
    """What a dealer signs, together with the network and the wallet's key. `dealer` is its Ed25519 identity key."""

    id: Bytes32
    bits: Annotated[int, Meta(ge=MIN_BITS, le=MAX_BITS)]
    root: Bytes32
    dealer: Bytes32
    signature: Bytes64


class Lock(Value, frozen=True):
    """A lock, with its number among those of its kind."""

    number: U63
    data: LockBytes


class ProvenLock(Value, frozen=True):
    """A lock with its Merkle branch."""

    lock: Lock
    branch: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BITS + 1)]
