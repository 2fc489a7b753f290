"""Match scripts against a compact block filter (BIP 158).

btclib can do this too, but its SipHash and its decoder are Python loops. Here both run in C.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate

from siphashc import siphash

M, P = 784_931, 19
_QUOTIENT_BITS = 32 - P
_REMAINDER = re.compile(f"0(.{{{P}}})", re.DOTALL)
"""Matches the end of a Golomb-Rice code: the zero after the unary quotient, and the remainder of P bits."""


def matches(block_hash: bytes, data: bytes, scripts: Sequence[bytes]) -> bool:
    """Return True if the filter of this block (hash in display order) may contain one of the scripts.

    Raises:
        ValueError: The filter is malformed.
    """
    count, encoded = split_count(data)
    if not count:
        return False
    items, _ = decode(count, encoded)
    wanted = hashed(block_hash[::-1], count, scripts)
    # Building a set costs more than looking into one.
    return not (set(wanted).isdisjoint(items) if len(wanted) < count else set(items).isdisjoint(wanted))


def split_count(data: bytes) -> tuple[int, bytes]:
    """Return a filter's item count and the bytes after it. Raise ValueError if that many items cannot fit."""
    size = {0xFD: 2, 0xFE: 4, 0xFF: 8}.get(data[0], 0) if data else 0
    if len(data) <= size:
        raise ValueError("the filter has no item count")
    count = int.from_bytes(data[1 : 1 + size], "little") if size else data[0]
    if count * (P + 1) > 8 * len(data):
        raise ValueError(f"the filter is too short for its {count} items")
    return count, data[1 + size :]


def hashed(block_hash: bytes, count: int, items: Iterable[bytes]) -> list[int]:
    """Return the number of each item in a filter of `count` items. `block_hash` is in internal byte order."""
    key, bound = block_hash[:16], count * M
    return [siphash(key, item) * bound >> 64 for item in items]


def decode(count: int, encoded: bytes) -> tuple[Iterator[int], str]:
    """Return the `count` numbers (at least one) of a Golomb-coded set in ascending order, and the bits after them."""
    bits = bin(int.from_bytes(b"\x01" + encoded))[3:]  # the 1 keeps leading zeros
    parts = _REMAINDER.split(bits, maxsplit=count)
    padding = parts.pop()
    if len(parts) != 2 * count:
        raise ValueError(f"the filter is too short for its {count} items")
    parts[::2] = map(_BinaryQuotients().__getitem__, parts[::2])
    return accumulate(struct.unpack(f">{count}I", int("".join(parts), 2).to_bytes(4 * count))), padding


class _BinaryQuotients(dict[str, str]):
    """A lookup table that speeds up BIP 158 decoding by mapping a unary bit string to the same number in
    binary.

    It is filled on demand. One filter has only about 15 distinct unary values (Golomb-Rice quotients).
    """

    def __missing__(self, unary: str) -> str:
        if len(unary) >> _QUOTIENT_BITS:
            # Items are M apart on average, and keyed by the block hash: the chance of this gap is below 2^-7000.
            raise ValueError("the filter has a gap of 2^32 or more between two items")
        binary = self[unary] = f"{len(unary):0{_QUOTIENT_BITS}b}"
        return binary
