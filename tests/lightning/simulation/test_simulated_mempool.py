# tier: quick
"""The simulated mempool has Bitcoin Core's rules on fees."""

import pytest

from chain.source import NotTaken
from lightning.bolt3.tx import Input, Output, Tx
from tests.lightning.simulation.chain import Chain

COIN = Tx((Input(b"f" * 32, 0, 0),), (Output(10_000_000, b"\x51"),))
VSIZE = COIN.weight() // 4


def spend(parent, sats_per_vb):
    sats = parent.outputs[0].sats - round(sats_per_vb * VSIZE)
    return Tx((Input(parent.txid(), 0, 0),), (Output(sats, b"\x51"),))


@pytest.fixture
def mempool():
    """An empty mempool whose minimum is 10 sat/vB."""
    chain = Chain(100)
    chain.give(COIN)
    chain.mempool.set_minimum(2_500)
    return chain.mempool


def is_taken(offer, *txs):
    try:
        offer(*txs)
    except NotTaken:
        return False
    return True


@pytest.mark.parametrize(("rate", "expected"), [(9, False), (10, True), (10_000, True), (10_001, False)])
def test_a_transaction_pays_between_the_minimum_and_the_maximum(mempool, rate, expected):
    assert is_taken(mempool.accept, spend(COIN, rate)) == expected


@pytest.mark.parametrize(
    ("parent_rate", "child_rate", "held"), [(1, 19, 2), (1, 18, 0), (0, 50, 0), (50, 1, 1), (10_001, 10, 0)]
)
def test_a_child_pays_for_a_parent_that_could_be_relayed(mempool, parent_rate, child_rate, held):
    parent = spend(COIN, parent_rate)
    assert is_taken(mempool.accept_package, parent, spend(parent, child_rate)) == (held == 2)
    assert len(mempool) == held


@pytest.mark.parametrize(("parent_rate", "child_rate", "held"), [(10, 30, 2), (10, 29, 0), (20, 10, 1)])
def test_a_higher_minimum_evicts_by_the_rate_with_descendants(mempool, parent_rate, child_rate, held):
    parent = spend(COIN, parent_rate)
    mempool.accept_package(parent, spend(parent, child_rate))
    assert mempool.set_minimum(5_000) == (held < 2) and len(mempool) == held


@pytest.mark.parametrize(("rate", "expected"), [(30.5, False), (31, True)])
def test_a_replacement_pays_for_all_that_it_displaces_and_for_itself(mempool, rate, expected):
    parent = spend(COIN, 10)
    mempool.accept_package(parent, spend(parent, 20))
    assert is_taken(mempool.accept, spend(COIN, rate)) == expected and len(mempool) == 2 - expected
