"""Repeating an unsigned payment or bump with a corrected `--fee` never broadcasts the first fee."""

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from cluster.errors import Waiting

PAY = ("pay", MINER, "300_000sat")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.mark.parametrize("command", [PAY, ("bump",)], ids=["pay", "bump"])
def test_nothing_goes_out_above_the_fee_that_was_typed_last(command, home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(1_000_000)
    if command != PAY:
        pocket(*PAY, "--fee", "2sat/vB")
    pocket.fault = Waiting("waiting for phone")  # the owner notices the mistake and does not approve
    pocket(*command, "--fee", "190sat/vB", fails=5)
    pocket.fault = None
    run(
        [*command, "--fee", "19sat/vB", "--wait", "1s", "--datadir", "client", *PASS]
    )  # a refusal is right too
    rates = [
        (1_000_000 - sum(sats for _, sats in one.pays)) // one.vsize for one in pocket.node.pool.values()
    ]
    assert all(rate <= 20 for rate in rates), rates
