"""Filter matching agrees with btclib, and with a second implementation of SipHash."""

from __future__ import annotations

import random
from itertools import accumulate

import pytest
from btclib.block.block_filter import (
    BASIC_FILTER_M,
    BASIC_FILTER_P,
    BasicBlockFilter,
    _BitReader,
    _BitWriter,
    _golomb_decode,
    _golomb_encode,
)
from btclib.var_int import serialize as var_int
from hypothesis import given, settings
from hypothesis import strategies as st
from siphash24 import siphash24

from chain.filters import decode, matches


def a_filter(block: bytes, scripts: list[bytes]) -> bytes:
    """Build a BIP 158 filter with btclib's encoder."""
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


examples = settings(max_examples=150, deadline=None, derandomize=True, database=None)
scripts = st.lists(st.binary(min_size=1, max_size=70), max_size=20, unique=True)


@examples
@given(st.binary(min_size=32, max_size=32), scripts, scripts)
def test_any_filter_matches_what_the_library_matches(block, inside, asked):
    data = a_filter(block, inside)
    assert matches(block, data, asked) == BasicBlockFilter.parse(data, block).match_any(asked)
    assert all(matches(block, data, [script]) and matches(block, data, [*asked, script]) for script in inside)


@examples
@given(st.integers(1, 12), st.lists(st.binary(max_size=6) | st.sampled_from([b"\xff" * 9, bytes(5)])))
def test_any_bytes_decode_as_the_library_decodes_them(count, pieces):
    encoded = b"".join(pieces)
    reader = _BitReader(encoded)
    try:
        expected = list(accumulate(_golomb_decode(reader, BASIC_FILTER_P) for _ in range(count)))
    except ValueError:
        with pytest.raises(ValueError, match="too short"):
            decode(count, encoded)
    else:
        assert list(decode(count, encoded)[0]) == expected


def test_a_gap_of_32_bits_is_decoded_and_a_longer_one_is_refused():
    def encoded(gap):
        writer = _BitWriter()
        _golomb_encode(writer, gap, BASIC_FILTER_P)
        return writer.flush()

    assert list(decode(1, encoded(2**32 - 1))[0]) == [2**32 - 1]
    with pytest.raises(ValueError, match="gap"):
        decode(1, encoded(2**32))


def test_a_cut_filter_is_refused_even_if_its_first_item_matches():
    inside = [bytes([i]) for i in range(50)]
    with pytest.raises(ValueError, match="too short"):
        matches(bytes(32), a_filter(bytes(32), inside)[:-2], inside)
