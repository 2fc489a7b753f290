# tier: all
"""A small coin at an address that was spent from is used only if the other coins do not suffice."""

import pytest
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.suppliers import ACME, OTHER

from taproot import OutPoint

FEE = ("--fee", "2sat/vB")


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    """Return a wallet with 3,000,000 sat, and with 600 sat at an address that it has spent from."""
    made = QueuePocket(a_home(tmp_path), monkeypatch, capsys)
    made.earn(500_000)
    made("pay", "--all", OTHER, *FEE)
    made.node.confirm()
    small, large = (made.node.tx([], [paid]) for paid in ((made.own(0), 600), (made.own(1), 3_000_000)))
    made.node.confirm(small, large)
    made("balance")
    made.small = OutPoint(small.txid, 0)
    return made


@pytest.fixture
def greedy(monkeypatch):
    """Make the selection take every coin that it is offered."""
    monkeypatch.setattr("taproot.choose._select", lambda terms, coins, *_: coins)


def is_spent(pocket):
    [sent] = pocket.node.pool.values()
    return pocket.small in sent.spends


@pytest.mark.parametrize(("amount", "is_needed"), [("100000sat", False), ("3000000sat", True)])
def test_a_payment_takes_it_only_if_it_must(pocket, greedy, amount, is_needed):
    pocket("pay", ACME, amount, *FEE)
    assert is_spent(pocket) is is_needed


def test_the_service_leaves_it_too(pocket, greedy):
    token = pocket.token()
    with pocket.serving():
        pocket.submit(submission(1, token))
        assert pocket.serve(30, lambda: pocket.node.pool)
    assert not is_spent(pocket)


def test_sending_all_funds_takes_it(pocket):
    pocket("pay", "--all", ACME, *FEE)
    assert is_spent(pocket)
