# tier: all
"""A link's message is booked as the note, and its unused parts are shown."""

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

import assent

LINK = f"bitcoin:{MINER}?amount=0.0003&message=Order%2012&pj=https://example.com"
FEE = ("--fee", "2sat/vB")
SECRET = "correct horse"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(1_000_000)
    return pocket


def test_the_message_becomes_the_note(pocket):
    assert pocket("pay", LINK, *FEE)["payment"]["note"] == "Order 12"
    assert "Order 12" in pocket.said
    assert "`pj`" in pocket.said
    assert pocket("history")["history"][-1]["note"] == "Order 12"


def test_beside_a_note_the_message_is_shown(pocket):
    assert pocket("pay", LINK, *FEE, "--note", "tea", "--key", "a")["payment"]["note"] == "tea"
    assert "Order 12" in pocket.said


def test_the_message_of_one_of_two_payees_is_only_shown(pocket):
    assert pocket("pay", LINK, MINER, "5000sat", *FEE)["payment"]["note"] == ""
    assert "Order 12" in pocket.said


def test_python_books_the_message_and_warns_of_the_rest(pocket):
    events = []
    wallet = assent.Wallet.open("client", passphrase=SECRET, progress=events.append)
    [warning] = wallet.preview(LINK, fee="2sat/vB").warnings
    assert "`pj`" in warning
    events.clear()
    assert wallet.pay(LINK, key="python", fee="2sat/vB").payment.note == "Order 12"
    assert warning in [event.describe() for event in events]
