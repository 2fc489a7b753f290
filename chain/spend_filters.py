"""The filter of the outpoints that a block spends: BIP 158's coding, with the same bytes as the crate txoo.

Block hashes are in internal byte order.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise

from chain.filters import M, P, decode, hashed, split_count
from taproot import OutPoint
from taproot.framing import compact_size

_MAX_INPUTS = 1_000_000 // 41
"""A block has at most a million bytes without witnesses, and an input takes at least 41 of them."""

MAX_FILTER_BYTES = 3 + (_MAX_INPUTS * (P + 1) + (_MAX_INPUTS * M >> P) + 7) // 8
"""No block has a longer filter: the count, P + 1 bits for each input, and the greatest sum of the quotients."""


def spend_filter(block_hash: bytes, outpoints: Iterable[OutPoint]) -> bytes:
    """Return the filter of a block, given the outpoints of all its inputs, the coinbase's null outpoint included."""
    items = set(map(_serialized, outpoints))
    _check(block_hash, len(items))
    gaps = (high - low for low, high in pairwise([0, *sorted(hashed(block_hash, len(items), items))]))
    bits = "".join(["1" * (gap >> P) + bin(gap % (1 << P))[2:].zfill(P + 1) for gap in gaps])
    size = (len(bits) + 7) // 8
    return compact_size(len(items)) + int(bits.ljust(8 * size, "0"), 2).to_bytes(size)


def matching(block_hash: bytes, data: bytes, outpoints: Iterable[OutPoint]) -> set[OutPoint]:
    """Return those of `outpoints` that the block with the filter `data` may spend. It spends none of the others.

    An outpoint that it does not spend matches with a chance of 1 in 784,931.

    Raises:
        ValueError: No block can have this filter.
    """
    if len(data) > MAX_FILTER_BYTES:
        raise ValueError(f"the filter has {len(data)} bytes; the limit is {MAX_FILTER_BYTES}")
    count, encoded = split_count(data)
    _check(block_hash, count)
    if not data.startswith(compact_size(count)):
        raise ValueError("the filter has a non-canonical item count")
    numbers, padding = decode(count, encoded)
    if len(padding) >= 8 or "1" in padding:
        raise ValueError("the filter has trailing data")
    spent = list(numbers)
    if spent[-1] >= count * M:
        raise ValueError("the filter has an item out of range")
    asked = list(outpoints)
    wanted = hashed(block_hash, count, map(_serialized, asked))
    hits = set(wanted).intersection(spent)
    return {outpoint for outpoint, number in zip(asked, wanted, strict=True) if number in hits}


def _check(block_hash: bytes, count: int) -> None:
    if len(block_hash) != 32:
        raise ValueError(f"a block hash has 32 bytes, not {len(block_hash)}")
    if not 1 <= count <= _MAX_INPUTS:
        raise ValueError(f"the filter has {count} items; a block has 1 to {_MAX_INPUTS} inputs")


def _serialized(outpoint: OutPoint) -> bytes:
    # A txid in another form would never match, so its coin would always look unspent.
    if len(outpoint.txid) != 32 or not 0 <= outpoint.vout <= 0xFFFFFFFF:
        raise ValueError("an outpoint must have a txid of 32 bytes and an index of 32 bits")
    return outpoint.txid + outpoint.vout.to_bytes(4, "little")
