# tier: all
"""A computer that has only a node pays an invoice by a swap, and trusts neither the draft nor the receipt."""

import pytest
from money.test_from_a_partner import Partner
from money.test_invoices import fresh, home, mined, pocket, provider, shop  # noqa: F401
from msgspec.structs import replace
from worlds.lnurl_server import SOLD, lnurl_server

from chain.source import ChainTx
from cluster.admin.sessions import Sessions
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, GetStanding, Payee

# ruff: noqa: F811 -- fixtures


@pytest.fixture
def partner(home, pocket, provider, monkeypatch):
    pocket("swap", "offer", fresh(), "--provider", provider.url)  # the first device chooses the provider
    monkeypatch.setattr("worlds.homely.Sessions", lambda owner, *client: Sessions(owner))
    with home.running():
        yield Partner(pocket, monkeypatch)


def test_an_invoice_is_paid_once_and_only_with_its_receipt(partner, pocket, provider):
    text = fresh()
    assert partner("pay", text, "--via", "channel", fails=3)["error"]["code"] == "wrong-role"
    for _ in range(2):
        waiting = partner("pay", text, "--key", "shop", fails=5)
        assert (waiting["error"]["code"], waiting["outcome"]) == ("awaiting-receipt", "pending")
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    pocket("swap", "list")
    assert partner("pay", text, "--key", "shop")["preimage"] == shop(text).hex()
    assert pocket.asked == 1


def test_a_swap_of_another_invoice_is_not_confirmed(partner):
    partner.lies(
        DraftTransfer, lambda wish: partner.counter(replace(wish, payees=(Payee(fresh(), 0),)), "node0")
    )
    assert partner("pay", fresh(), fails=8)["error"]["code"] == "draft-mismatch"
    assert partner.pocket.node.pool == {}


def test_a_forged_receipt_is_not_believed(partner):
    def forged(wish):
        standing = partner.counter(wish, "node0")
        payment = standing.result.payment
        payment = replace(payment, invoice=replace(payment.invoice, stage="paid", preimage="11" * 32))
        return replace(standing, result=replace(standing.result, payment=payment))

    partner.lies(GetStanding, forged)
    failed = partner("pay", fresh(), fails=7)
    assert (failed["error"]["code"], failed["outcome"]) == ("malformed-reply", "pending")


def test_a_partner_sees_what_an_address_sells_and_delivers(partner, pocket, provider):
    with lnurl_server(lambda _: fresh()) as server:
        server.sell()
        words = "pay", server.address, "50000sat"
        partner(*words, "--key", "locker", fails=5)
        assert SOLD["description"] in partner.said and SOLD["message"] not in partner.said
        pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
        pocket("swap", "list")
        replies = partner(*words, fails=11), partner(*words, "--key", "locker"), partner("payments", "locker")
        assert [reply["payment"]["payee_texts"] for reply in replies] == [SOLD] * 3


def test_a_lightning_address_is_paid_once_and_only_its_amount(partner, pocket, provider):
    with lnurl_server(lambda _: fresh()) as server:
        words = "pay", server.address, "50000sat"
        for more in (("--key", "tea"), ()):
            assert partner(*words, *more, fails=5)["outcome"] == "pending"
        pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
        pocket("swap", "list")
        assert partner(*words, fails=11)["outcome"] == pocket(*words, fails=11)["outcome"] == "already_paid"
        assert [partner(*words, "--key", "tea")["preimage"]] == [shop(text).hex() for text in server.invoices]
        other = (Payee(fresh(), 0),)
        partner.lies(DraftTransfer, lambda wish: partner.counter(replace(wish, payees=other), "node0"))
        assert partner("pay", server.address, "40000sat", fails=8)["error"]["code"] == "draft-mismatch"
