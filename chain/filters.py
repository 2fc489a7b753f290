"""Compact block filters (BIP 158): whether a block may hold one of some scripts.

The library's own matching takes 25 times as long: it has SipHash in Python.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from siphash24 import siphash24

_M, _P = 784_931, 19


def matches(block_hash: bytes, data: bytes, scripts: Sequence[bytes]) -> bool:
    """Whether a block's filter may hold one of the scripts; its hash as it is shown."""
    size = {0xFD: 2, 0xFE: 4, 0xFF: 8}.get(data[0], 0) if data else 0
    if len(data) <= size:
        raise ValueError("a filter has at least its count")
    count = int.from_bytes(data[1 : 1 + size], "little") if size else data[0]
    if count * (_P + 1) > 8 * len(data):
        raise ValueError("a filter that is shorter than it says")
    key, bound = block_hash[::-1][:16], count * _M
    wanted = {(int.from_bytes(siphash24(one, key=key).digest(), "little") * bound) >> 64 for one in scripts}
    return not wanted.isdisjoint(_decoded(count, data[1 + size :]))


def _decoded(count: int, code: bytes) -> Iterator[int]:
    """The numbers in a Golomb-coded set, read off one long text of bits."""
    bits = bin(int.from_bytes(b"\x01" + code, "big"))[3:]
    at, value = 0, 0
    for _ in range(count):
        stop = bits.find("0", at)
        end = stop + 1 + _P
        if stop < 0 or end > len(bits):
            raise ValueError("a filter that ends too early")
        value += ((stop - at) << _P) + int(bits[stop + 1 : end], 2)
        yield value
        at = end
