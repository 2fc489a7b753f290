"""Every front end says that an invoice needs its own amount, also if one is given beside it."""

# ruff: noqa: F811

import pytest
from handset.sources import Handset, dashboard_of
from money.test_channels_shown import SECRET
from money.test_one_bill_one_payment import made, purse  # noqa: F401
from worlds import swaps
from worlds.btcd import MINER
from worlds.pairings import raises_code

import assent
from cluster.errors import UsageError

CODE = "invoice-without-amount"


@pytest.fixture
def invoice(purse):
    return swaps.invoice(purse.cluster.now_s, sats=0)


def test_the_command_names_the_cause(purse, invoice):
    link = f"bitcoin:{MINER}?lightning={invoice}"
    for words in (
        [invoice],
        [invoice, "1000", "sat"],
        [invoice, "--all"],
        [link, "1000sat", "--via", "channel"],
    ):
        assert purse("pay", *words, fails=2)["error"]["code"] == CODE
    with_amount = purse.cluster.peer_invoice(5_000)[0]
    assert purse("pay", with_amount, "5sat", fails=2)["error"]["code"] == "invoice-not-alone"


def test_python_names_the_cause(purse, invoice):
    wallet = assent.Wallet.open("client", name="channels", passphrase=SECRET)
    with raises_code(UsageError, CODE):
        wallet.pay_invoice(invoice, key="tea", amount_msat=1_000_000)


def test_a_phone_and_the_dashboard_name_the_cause_at_the_payee(purse, invoice, monkeypatch):
    for page in (Handset(purse), dashboard_of(purse, monkeypatch)):
        read = page("read-payee", wallet="vault", to=invoice)
        quoted = page("quote-invoice", wallet="vault", to=invoice, amount="1000 sat")
        assert {(reply["code"], reply["field"]) for reply in (read, quoted)} == {(CODE, "to")}
