# tier: ci
"""The block reader, filters and branches on real data: a full mainnet block, and the test vectors of BIP 158."""

from __future__ import annotations

import json
import lzma

import pytest
from btclib.block import Block
from worlds.outside import outside_data

from chain.blocks import raw_block, transactions, without_witness
from chain.branches import branches, proven_transaction
from chain.filters import matches
from chain.source import ChainTx, unsigned
from chain.spend_filters import matching, spend_filter
from taproot import OutPoint

MAINNET_HASH = bytes.fromhex("000000000000000000014ce9ba7c6760053c3c82ce6ab43d60afb101d3c8f1f1")


@pytest.fixture(scope="module")
def mainnet_block():
    return lzma.decompress(outside_data("mainnet-866342.bin.xz").read_bytes())


@pytest.fixture(scope="module")
def vectors():
    """Return the hash, the block, the scripts that it spends and the filter of each vector."""
    _header, *rows = json.loads(outside_data("blockfilters.json").read_text(encoding="utf-8"))
    assert len(rows) == 10
    unhex = bytes.fromhex
    return [(unhex(row[1]), unhex(row[2]), list(map(unhex, row[3])), unhex(row[5])) for row in rows]


def read_by_library(block):
    return tuple(ChainTx.of(tx) for tx in Block.parse(block, check_validity=False).transactions)


def test_a_full_mainnet_block_is_read_as_the_library_reads_it(mainnet_block):
    parsed = transactions(mainnet_block, MAINNET_HASH)
    assert len(parsed) == 4_864
    assert parsed == read_by_library(mainnet_block)


def test_a_mainnet_block_without_one_of_its_witnesses_is_refused(mainnet_block):
    parsed = transactions(mainnet_block, MAINNET_HASH)
    last_segwit = next(tx for tx in reversed(parsed) if tx.raw != unsigned(tx.raw))
    for tx in (parsed[0], last_segwit):
        with pytest.raises(ValueError, match="witness"):
            transactions(mainnet_block.replace(tx.raw, unsigned(tx.raw)), MAINNET_HASH)


def test_a_mainnet_block_is_rebuilt_from_its_header_and_transactions(mainnet_block):
    assert raw_block(mainnet_block[:80], transactions(mainnet_block, MAINNET_HASH)) == mainnet_block


def test_the_spend_filter_of_a_mainnet_block_tells_its_spent_outputs_from_the_others(mainnet_block):
    parsed, block_hash = transactions(mainnet_block, MAINNET_HASH), MAINNET_HASH[::-1]
    spent = {outpoint for tx in parsed for outpoint in tx.spends}
    created = {OutPoint(tx.txid, vout) for tx in parsed for vout in range(len(tx.pays))}
    assert created & spent
    assert len(created - spent) > 5_000
    assert matching(block_hash, spend_filter(block_hash, spent), spent | created) == spent


def test_every_transaction_of_a_mainnet_block_is_proven_by_its_branch(mainnet_block):
    parsed = transactions(mainnet_block, MAINNET_HASH)
    for index, branch in enumerate(branches([tx.txid for tx in parsed], range(len(parsed)))):
        tx = parsed[index]
        proven = proven_transaction(without_witness(tx), index, branch, mainnet_block[36:68])
        assert (proven.txid, proven.spends, proven.pays) == (tx.txid, tx.spends, tx.pays)


def test_the_blocks_of_bip_158_are_read_as_the_library_reads_them(vectors):
    for block_hash, block, _, _ in vectors:
        assert transactions(block, block_hash) == read_by_library(block)


def test_the_filters_of_bip_158_match_the_scripts_of_their_blocks_and_no_other(vectors):
    for block_hash, block, spent, data in vectors:
        paid = [script for tx in transactions(block, block_hash) for script, _ in tx.pays]
        inside = [script for script in paid if script[:1] != b"\x6a"] + spent
        assert all(matches(block_hash, data, [script]) for script in inside if script)
        assert not matches(block_hash, data, [b"\x51\x20" + bytes([i]) * 32 for i in range(200)])
