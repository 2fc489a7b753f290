"""The dashboard learns of another client's payments only with the passphrase, and must still get a payment through."""

import pytest
from money.test_several_clients import home, pair  # noqa: F401
from ui.test_acts import Page
from worlds.btcd import MINER
from worlds.waiting import eventually

from cluster.io.storage.datadir import DataDir


@pytest.fixture
def page(home, pair):  # noqa: F811
    return Page(DataDir(home.datadir.root.with_name("client"), "regtest"))


def send(page, sats):
    draft = page("draft", wallet="", to=MINER, amount=f"{sats} sat")
    return draft if "error" in draft else page("pay", spend=draft["spend"], secret=page.secret())


@pytest.mark.parametrize("taken", [0, 1])
def test_the_second_draft_avoids_the_coin_of_another_client(page, pair, taken):  # noqa: F811
    pair.laptop_requests([pair.coins[taken]], 10_000)
    if "error" in (paid := send(page, 30_000 + taken)):
        assert paid["code"] == "stale-draft"
        paid = send(page, 30_000 + taken)
    assert "error" not in paid
    eventually(lambda: page("payment", wallet="", payment=paid["payment"])["status"] == "broadcast")
    assert pair.spent() == {pair.coins[1 - taken].outpoint}


def test_another_clients_payment_is_not_made_again_until_it_is_withdrawn(page, pair, monkeypatch):  # noqa: F811
    pair.laptop_requests(pair.coins[:1], 31_000)
    assert [send(page, 31_000)["code"] for _ in range(2)] == ["requested-at-other-client"] * 2
    pair.laptop_withdraws()
    monkeypatch.setattr("assent.ui.own_service._OTHERS_S", -1)
    paid = send(page, 31_000)
    eventually(lambda: page("payment", wallet="", payment=paid["payment"])["status"] == "broadcast")
