"""Block filters say the same as the library's, which has the official vectors."""

from __future__ import annotations

import random

import pytest
from btclib.block.block_filter import (
    BASIC_FILTER_M,
    BASIC_FILTER_P,
    BasicBlockFilter,
    _BitWriter,
    _golomb_encode,
)
from btclib.var_int import serialize as var_int
from siphash24 import siphash24

from chain.filters import matches


def a_filter(block: bytes, scripts: list[bytes]) -> bytes:
    """As BIP 158 makes it, by the library's own writer."""
    writer, last, bound = _BitWriter(), 0, len(scripts) * BASIC_FILTER_M
    hashes = (int.from_bytes(siphash24(one, key=block[::-1][:16]).digest(), "little") for one in scripts)
    for value in sorted(found * bound >> 64 for found in hashes):
        _golomb_encode(writer, value - last, BASIC_FILTER_P)
        last = value
    return var_int(len(scripts)) + writer.flush()


@pytest.mark.parametrize("held", [True, False])
def test_a_filter_holds_what_the_library_finds_in_it(held: bool) -> None:
    draw = random.Random(3)
    block, inside = draw.randbytes(32), [b"\x51\x20" + draw.randbytes(32) for _ in range(300)]
    data = a_filter(block, inside)
    asked = [b"\x51\x20" + draw.randbytes(32) for _ in range(200)] + ([inside[77]] if held else [])
    assert matches(block, data, asked) == held
    assert BasicBlockFilter.parse(data, block).match_any(asked) == held


@pytest.mark.parametrize("data", [b"", b"\xfd", b"\x05\x01", b"\x01" + b"\xff" * 8])
def test_a_filter_that_lies_about_its_size_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match="filter"):
        matches(bytes(32), data, [b"\x51"])
