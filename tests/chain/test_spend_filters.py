"""A spend filter matches every outpoint that its block spends, and bytes that no block can give are refused."""

from __future__ import annotations

import random
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from worlds.paper_peer import a_filter

from chain import spend_filters
from chain.spend_filters import MAX_FILTER_BYTES, matching, spend_filter
from taproot import OutPoint
from taproot.framing import compact_size

BLOCK = bytes(range(32))
NULL = OutPoint(bytes(32), 0xFFFFFFFF)
M, MOST_INPUTS = 784_931, 24_390

hashes = st.binary(min_size=32, max_size=32)
outpoints = st.builds(OutPoint, hashes, st.integers(0, 0xFFFFFFFF))


def coins(count, seed=0):
    draw = random.Random(seed)
    return [OutPoint(draw.randbytes(32), draw.randrange(3)) for _ in range(count)]


def coded(numbers):
    """Encode any ascending numbers as a filter."""
    gaps = [high - low for low, high in pairwise([0, *numbers])]
    bits = "".join("1" * (gap >> 19) + f"{gap % 2**19:020b}" for gap in gaps)
    bits += "0" * (-len(bits) % 8)
    return compact_size(len(numbers)) + int(bits, 2).to_bytes(len(bits) // 8)


@given(hashes, st.lists(outpoints, min_size=1, max_size=40), st.lists(outpoints, max_size=5), st.data())
def test_no_spent_outpoint_is_missed(block_hash, spent, others, data):
    asked = data.draw(st.lists(st.sampled_from(spent)))
    found = matching(block_hash, spend_filter(block_hash, iter(spent)), iter([*others, *asked]))
    assert set(asked) <= found <= {*asked, *others}


@pytest.mark.parametrize("count", [1, 2, 252, 253, 3_000])
def test_the_bytes_are_those_of_another_encoder_of_bip_158(count):
    spent = coins(count)
    items = [coin.txid + coin.vout.to_bytes(4, "little") for coin in spent]
    assert spend_filter(BLOCK, spent) == a_filter(BLOCK[::-1], items)


def test_order_and_repeats_do_not_change_the_filter():
    spent = coins(9)
    assert spend_filter(BLOCK, [*reversed(spent), spent[0]]) == spend_filter(BLOCK, spent)


def test_other_coins_and_other_outputs_of_a_spent_transaction_do_not_match():
    spent = coins(300)
    unspent = [*coins(300, seed=1), *(OutPoint(coin.txid, coin.vout + 1) for coin in spent)]
    assert matching(BLOCK, spend_filter(BLOCK, spent), [*unspent, spent[7]]) == {spent[7]}


def test_outpoints_with_the_same_number_all_match():
    """Both are found by trying indexes. So a coin that is not spent can match, and need not hide one that is."""
    seen, vout = {}, 0
    while (data := spend_filter(BLOCK, [coin := OutPoint(BLOCK, vout)])) not in seen:
        seen[data], vout = coin, vout + 1
    assert matching(BLOCK, data, [seen[data], coin, NULL]) == {seen[data], coin}


def test_the_most_inputs_of_a_block_fit_and_one_more_does_not():
    spent = coins(MOST_INPUTS)
    assert matching(BLOCK, spend_filter(BLOCK, spent), spent) == set(spent)
    with pytest.raises(ValueError, match="24391 items"):
        spend_filter(BLOCK, [*spent, NULL])


def test_the_longest_possible_filter_has_exactly_the_limit():
    quotients = (MOST_INPUTS * M - 1) >> 19
    longest = coded([(quotients * (i + 1) // MOST_INPUTS) << 19 for i in range(MOST_INPUTS)])
    assert len(longest) == MAX_FILTER_BYTES
    assert matching(BLOCK, longest, []) == set()


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        pytest.param(b"", "no item count", id="empty"),
        pytest.param(b"\xfd\x01", "no item count", id="half a count"),
        pytest.param(b"\0", "0 items", id="no coinbase"),
        pytest.param(b"\xff" * 9 + bytes(1_000), "too short", id="huge count"),
        pytest.param(coded([0] * (MOST_INPUTS + 1)), "24391 items", id="too many items"),
        pytest.param(b"\xfd\x01\0" + coded([5])[1:], "non-canonical", id="long count"),
        pytest.param(b"\x01" + bytes(MAX_FILTER_BYTES), "the limit is", id="oversize"),
    ],
)
def test_a_wrong_size_or_count_is_refused_before_anything_is_decoded(data, reason, monkeypatch):
    monkeypatch.delattr(spend_filters, "decode")
    with pytest.raises(ValueError, match=reason):
        matching(BLOCK, data, [NULL])


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        pytest.param(b"\x01" + b"\xff" * 65_000, "too short", id="endless unary run"),
        pytest.param(b"\x01" + b"\xff" * 65_000 + bytes(3), "gap", id="long unary run"),
        pytest.param(coded([1, 2, 3])[:-1], "too short", id="truncated"),
        pytest.param(coded([1, 2]) + b"\0", "trailing", id="trailing byte"),
        pytest.param(coded([0])[:-1] + b"\x01", "trailing", id="padding"),
        pytest.param(b"\x01" + coded([1, 2])[1:], "trailing", id="an item beyond the count"),
        pytest.param(coded([0, 2 * M]), "out of range", id="range"),
    ],
)
@pytest.mark.parametrize("asked", [[], [NULL]])
def test_a_malformed_filter_is_refused_whatever_is_asked(data, reason, asked):
    with pytest.raises(ValueError, match=reason):
        matching(BLOCK, data, asked)


def test_the_highest_number_is_accepted():
    assert matching(BLOCK, coded([0, 2 * M - 1]), [NULL]) == set()


@given(st.integers(0, 3), st.binary(max_size=10))
def test_any_bytes_are_a_filter_or_a_value_error(count, rest):
    try:
        found = matching(BLOCK, bytes([count]) + rest, [NULL])
    except ValueError:
        return
    assert found <= {NULL}
    assert 20 * count <= 8 * len(rest) < 22 * count + 8


@pytest.mark.parametrize(
    ("block_hash", "coin", "reason"),
    [
        (BLOCK[:31], NULL, "block hash"),
        (BLOCK, OutPoint(BLOCK.hex().encode(), 0), "outpoint"),
        (BLOCK, OutPoint(BLOCK, -1), "outpoint"),
        (BLOCK, OutPoint(BLOCK, 2**32), "outpoint"),
    ],
)
def test_a_malformed_hash_or_outpoint_is_an_error_and_not_an_unspent_coin(block_hash, coin, reason):
    with pytest.raises(ValueError, match=reason):
        spend_filter(block_hash, [coin])
    with pytest.raises(ValueError, match=reason):
        matching(block_hash, coded([0]), [coin])


def test_no_filter_is_made_without_the_coinbase():
    with pytest.raises(ValueError, match="0 items"):
        spend_filter(BLOCK, [])
