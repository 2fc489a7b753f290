# tier: all
"""The proof of a full mainnet block is small, and shows which coins the block spends."""

import lzma
from contextlib import closing

import pytest
from worlds.mainnet_proof import BLOCK_FILE, COINS, HEIGHT, MainnetProof
from worlds.outside import outside_data

from cluster.features.oracles.signer.proven_coins import ProvenCoin


@pytest.fixture
def proof(tmp_path):
    with closing(MainnetProof(lzma.decompress(outside_data(BLOCK_FILE).read_bytes()), tmp_path)) as made:
        yield made


def test_without_a_match_the_node_receives_less_than_25_kb(proof):
    proven = proof.new_node()()
    assert proven.blocks[HEIGHT].attested.block_hash == proof.tip.hash[::-1]
    assert len(proven.coins) == COINS
    received, sent = proof.sizes()
    assert received < 25_000
    assert sent < 3_000


def test_a_coin_that_the_block_spends_is_proven_spent_without_the_whole_block(proof):
    spent = proof.backend.transactions[-1].spends[0]
    proof.coins[spent] = ProvenCoin(10**8, b"\x51", 1, 1)
    assert proof.new_node()().coins.keys() == proof.coins.keys() - {spent}
    assert sum(proof.sizes()) < 30_000
