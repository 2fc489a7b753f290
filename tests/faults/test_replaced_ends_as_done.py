"""A cancellation that came too late, and a payment whose coin was spent elsewhere, do not exit with 0."""

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER

from assent.cli.commands import run

PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")
REST = ("--wait", "5s", "--datadir", "client", *PASS)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000)
    return made


def after_sending(pocket, mined):
    """The next block has what `mined` makes of the transaction that is sent."""
    send = pocket.node.send

    def sent(raw):
        send(raw)
        pocket.node.confirm(mined(*pocket.node.pool.values()))

    pocket.node.send = sent


def test_a_cancel_that_came_too_late_is_not_done(pocket):
    pocket(*PAY)
    [payment] = pocket.node.pool.values()
    after_sending(pocket, lambda _: payment)
    assert run(["cancel", "--fee", "9sat/vB", *REST]) != 0, pocket.capsys.readouterr().out


def test_a_payment_whose_coin_another_client_took_is_not_done(pocket):
    after_sending(pocket, lambda ours: pocket.node.tx(ours.spends, [(STRANGER, 99_000)]))
    assert run([*PAY, *REST]) != 0, pocket.capsys.readouterr().out
