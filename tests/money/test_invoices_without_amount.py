"""An invoice without an amount is paid once, with the payer's amount, and only through a channel."""

# ruff: noqa: F811

import pytest
from handset.sources import Handset, dashboard_of, settle
from money.test_channels_shown import SECRET
from money.test_one_bill_one_payment import made, purse  # noqa: F401
from money.test_sources_from_a_partner import partner  # noqa: F401
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.pairings import raises_code

import assent
from cluster.admin.status.app_views import channel_payment_of
from cluster.errors import AlreadyPaid, Refused, UsageError
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import PaymentOrder, read_ordered, write_order
from policy.profile.spend_words import describe

CODE = "invoice-without-amount"


class Tip:
    def __init__(self, purse, **terms):
        self._network = purse.cluster.peer.network
        self.text, self._hash = self._network.invoice_without_amount(purse.cluster.now_s, **terms)

    @property
    def received_msat(self):
        return self._network.received.get(self._hash)


@pytest.fixture
def tip(purse):
    return Tip(purse)


def code_of(purse, *words, fails=UsageError.exit_code):
    return purse("pay", *words, fails=fails)["error"]["code"]


def test_the_command_pays_it_once_whatever_amount_a_repeat_has(purse, tip):
    assert purse("pay", tip.text, "1,200", "sat", "--dry-run")["amount_msat"] == 1_200_000
    paid = purse("pay", tip.text, "1,200", "sat", "--key", "tip")
    assert paid["amount_msat"] == tip.received_msat == 1_200_000
    assert purse("pay", tip.text, "1200sat", "--key", "tip")["preimage"] == paid["preimage"]
    for key in ([], ["--key", "tip"], ["--key", "other"]):
        assert code_of(purse, tip.text, "9sat", *key, fails=Refused.exit_code) == "invoice-already-paid"
    link = f"bitcoin:{MINER}?amount=0.0001&lightning={tip.text}"
    purse("pay", link, "--fee", "2sat/vB", fails=AlreadyPaid.exit_code)
    assert not purse.node.pool and tip.received_msat == 1_200_000


def test_amounts_must_be_given_and_agree(purse, tip):
    link = f"bitcoin:{MINER}?amount=0.00002&lightning={tip.text}"
    assert code_of(purse, tip.text) == CODE
    assert code_of(purse, tip.text, "--all") == "invoice-not-alone"
    assert code_of(purse, tip.text, "5sat", MINER, "5000sat") == "invoice-not-alone"
    assert code_of(purse, purse.cluster.peer_invoice(5_000)[0], "6sat") == "amounts-differ"
    assert code_of(purse, link, "1000sat", "--via", "channel") == "amounts-differ"
    assert code_of(purse, Tip(purse, features=1 << 8 | 1 << 15).text, "5sat") == CODE
    assert purse("pay", link, "--via", "channel")["amount_msat"] == tip.received_msat == 2_000_000


def test_no_way_leads_to_a_swap(purse, tip, monkeypatch):
    monkeypatch.setattr("cluster.io.walletdb.swaps.Swaps.last_provider", lambda _: "http://127.0.0.1:1")
    for option in (["--via", "swap"], ["--fee", "2sat/vB"], ["--via", "swap", "--dry-run"]):
        assert code_of(purse, tip.text, "50000sat", *option) == CODE
    too_much = purse("pay", tip.text, "1btc", fails=Refused.exit_code)["error"]
    assert too_much["code"] == "channel-capacity" and "swap" not in purse.said
    with raises_code(UsageError, CODE):
        assent.Wallet.open("client", name="vault", passphrase=SECRET).pay_invoice(
            tip.text, key="tea", amount_msat=50_000_000
        )
    assert not purse.node.pool


def test_python_pays_it(purse, tip):
    wallet = assent.Wallet.open("client", name="channels", passphrase=SECRET)
    with raises_code(UsageError, "invalid-amount"):
        wallet.pay_invoice(tip.text, key="tea", amount_msat=0)
    wallet.pay_invoice(tip.text, key="tea", amount_msat=1_001)
    assert tip.received_msat == 1_001


def test_a_phone_and_the_dashboard_ask_for_the_amount_and_pay_it(purse, monkeypatch):
    for page in (Handset(purse), dashboard_of(purse, monkeypatch)):
        tip = Tip(purse)
        assert page("quote-invoice", wallet="vault", to=tip.text)["field"] == "amount"
        quoted = page("quote-invoice", wallet="vault", to=tip.text, amount="1000 sat")
        assert (quoted["amount_msat"], quoted["is_amount_chosen"]) == (1_000_000, True)
        started = page("pay", spend=quoted["spend"], secret="s")
        settle(purse)
        shown = page("channel-payment", wallet="vault", **started)
        assert shown["preimage"] and shown["amount_msat"] == tip.received_msat == 1_000_000
    assert page("draft", wallet="vault", to=tip.text, amount="1000 sat", within=6)["code"] == CODE


def test_a_node_judges_and_shows_the_amount_of_the_order(purse, tip):
    wallet, order = purse.cluster.wallet, PaymentOrder(tip.text, 0, 0, 0, msat=7_001)
    spend, spend_id = read_ordered(write_order(order), wallet)
    assert spend.sent_sats == 8 and channel_payment_of(spend).is_amount_chosen
    assert "the requester chose" in "\n".join(describe(spend))
    assert read_ordered(write_order(replace(order, msat=9)), wallet)[1] == spend_id
    unsafe = Tip(purse, features=1 << 8 | 1 << 15).text
    for invoice in (unsafe, purse.cluster.peer_invoice(7_001)[0], purse.cluster.peer_invoice(5_000)[0]):
        with pytest.raises(BadRequest) as refusal:
            read_ordered(write_order(replace(order, invoice=invoice)), wallet)
        assert refusal.value.code == "invoice-amount"


def test_a_device_without_a_client_pays_it_once(purse, partner, tip):
    assert partner(tip.text, "700sat", "--via", "swap", fails=UsageError.exit_code)["error"]["code"] == CODE
    assert partner(tip.text, "700sat")["preimage"]
    assert partner(tip.text, "800sat", fails=Refused.exit_code)["error"]["code"] == "invoice-already-paid"
    assert tip.received_msat == 700_000
