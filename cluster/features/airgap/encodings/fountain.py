"""The fountain code (BCR-2024-001) that lets an animated QR code be decoded even if some frames are missed."""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterator
from functools import lru_cache, reduce
from operator import add

from cluster.features.airgap.encodings.limits import Mixed

__all__ = ["mixed_in", "Equations"]

_WORD = 2**64


def mixed_in(*, seq_num: int, seq_len: int, checksum: int) -> tuple[int, ...]:
    """Return which data fragments are XORed to form QR frame `seq_num`. The first `seq_len` frames hold one each."""
    if seq_num <= seq_len:
        return (seq_num - 1,)
    draws = _xoshiro(struct.pack(">II", seq_num, checksum))
    column = int(next(draws) * seq_len)
    chance, alias = _degrees(seq_len)[column]
    degree = 1 + (column if next(draws) < chance else alias)
    left = list(range(seq_len))
    return tuple(left.pop(int(next(draws) * len(left))) for _ in range(degree))


class Equations:
    """A decoder that recovers data fragments from QR frames, each an XOR of fragments, by Gaussian elimination."""

    def __init__(self) -> None:
        self._rows: dict[int, tuple[int, int]] = {}

    def __len__(self) -> int:
        return len(self._rows)

    def add(self, indexes: tuple[int, ...], value: int) -> None:
        """Add a frame whose `value` is the XOR of the fragments at `indexes`. Raise Mixed on a contradiction."""
        unknowns = sum(1 << index for index in indexes)
        while row := self._rows.get(unknowns.bit_length() - 1):
            unknowns, value = unknowns ^ row[0], value ^ row[1]
        if unknowns:
            self._rows[unknowns.bit_length() - 1] = (unknowns, value)
        elif value:
            raise Mixed

    def solved(self) -> tuple[int, ...]:
        """Return the fragments. Call this only when there are as many equations as fragments."""
        fragments: list[int] = []
        for index in range(len(self)):
            unknowns, value = self._rows[index]
            while unknowns := unknowns ^ (1 << unknowns.bit_length() - 1):
                value ^= fragments[unknowns.bit_length() - 1]
            fragments.append(value)
        return tuple(fragments)


def _xoshiro(seed: bytes) -> Iterator[float]:
    """Yield Xoshiro256** outputs as floats in [0, 1)."""
    s0, s1, s2, s3 = struct.unpack(">4Q", hashlib.sha256(seed).digest())
    while True:
        # Rounding could give 1.0, which would index past the end of a list.
        yield min(_rotated(s1 * 5 % _WORD, 7) * 9 % _WORD / _WORD, 1 - 2**-53)
        s0, s1, s2, s3 = s0 ^ s1 ^ s3, s0 ^ s1 ^ s2, s0 ^ s2 ^ (s1 << 17) % _WORD, _rotated(s1 ^ s3, 45)


def _rotated(word: int, bits: int) -> int:
    return (word << bits | word >> 64 - bits) % _WORD


@lru_cache(maxsize=4)
def _degrees(count: int) -> tuple[tuple[float, int], ...]:
    """Build a table for sampling how many fragments a frame mixes (n has weight 1/n), rounded as other encoders do."""
    weights = [1 / degree for degree in range(1, count + 1)]
    total = reduce(add, weights)  # `sum` rounds differently from Python 3.12 on
    shares = [weight * count / total for weight in weights]
    small = [at for at in reversed(range(count)) if shares[at] < 1]
    large = [at for at in reversed(range(count)) if shares[at] >= 1]
    table = [(1.0, 0)] * count
    while small and large:
        taker, giver = small.pop(), large.pop()
        table[taker] = (shares[taker], giver)
        shares[giver] += shares[taker] - 1
        (small if shares[giver] < 1 else large).append(giver)
    return tuple(table)
