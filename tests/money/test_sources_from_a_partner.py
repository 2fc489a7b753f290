# tier: all
"""A channel member without a client pays a source once, and trusts neither the invoice nor the receipt."""

# ruff: noqa: F811

import time
from types import SimpleNamespace

import pytest
from handset.sources import settle
from money.test_one_bill_one_payment import ADDRESS, FEE, made, purse, refusal, times_paid  # noqa: F401
from money.test_paying_sources import AMOUNT, MSAT, PAID, link_of, payee, recover, server, shop  # noqa: F401
from msgspec.structs import replace
from worlds.lnurl_server import SOLD
from worlds.offers import Issuer

from assent._client.relayed.connection import RelayError, ServiceConnection
from assent.events import ignore
from assent.phone.reports import failed
from assent.phone.wallet_service import PhoneWalletService
from cluster.errors import ClusterError
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.invoice_payloads import ChannelPaymentShown, SourceQuoted
from cluster.protocol.requests.service.phone_requests import PhoneRequest
from cluster.protocol.requests.service.wallet_payloads import Standing


@pytest.fixture
def partner(purse, monkeypatch):
    """Runs `assent pay` as node0, with the real wallet service. `lies` has a function for each kind of answer."""

    cluster, lies = purse.cluster, {}
    service = PhoneWalletService(ignore, purse.datadir, purse.keys, cluster.roster)

    def connect(datadir, name):
        wallet = cluster.wallet if name == "channels" else cluster.savings
        return ServiceConnection(SimpleNamespace(datadir=datadir), wallet, cluster.roster)

    def call(connection, wish, proof=None):
        request = decode(
            encode(PhoneRequest(connection.wallet.wallet_id, bytes(16), wish, "client")), PhoneRequest
        )
        try:
            answer = service._handle(cluster.seats["node0"].identity.public, request)
        except ClusterError as error:
            answer = failed(error)
        if isinstance(answer, Standing):
            settle(purse)
        return bytes(32), lies.get(type(answer), lambda it: it)(decode(encode(answer), type(answer)))

    def pay(*words, fails=0):
        with monkeypatch.context() as patch:
            patch.setattr("assent.cli.paying.pay.is_relayed", bool)
            return purse("pay", *words, fails=fails)

    monkeypatch.setattr(ServiceConnection, "open", connect)
    monkeypatch.setattr(ServiceConnection, "call", call)
    monkeypatch.setattr("assent.cli.money.relayed.owner_signer", lambda *_: None)
    pay.lies = lies
    return pay


def test_a_source_is_paid_once_from_either_device(purse, partner, payee):
    text, asked = payee
    assert partner(text, AMOUNT, "--dry-run")["amount_msat"] == MSAT
    first, again = (partner(text, AMOUNT, "--key", "tea") for _ in range(2))
    assert (first["outcome"], again["outcome"]) == ("paid", "already_paid")
    assert purse("pay", text, AMOUNT, "--key", "tea")["preimage"] == first["preimage"]
    assert refusal(partner(text, AMOUNT, fails=11)) == PAID
    assert refusal(partner(text, "9sat", "--key", "tea", fails=2)) == ("key-reused", None)
    assert refusal(partner(text, fails=2)) == ("invalid-amount", None)
    assert partner(text, AMOUNT, "--key", "cake")["outcome"] == "paid"
    assert (len(asked), times_paid(purse)) == (3, (0, 2))


def test_an_offer_that_a_link_has_only_named_is_not_called_paid(purse, partner, shop):
    purse("pay", link_of(offer := shop.offer()), *FEE)
    assert refusal(partner(offer, AMOUNT, fails=4)) == ("named-in-paid-link", None)


def lost(_):
    raise RelayError("no answer", code="service-busy")


def test_a_partner_gets_what_the_payee_delivers(purse, partner, server):
    server.sell()
    assert partner(server.lnurl, AMOUNT, "--dry-run")["description"] == SOLD["description"]
    assert partner(server.lnurl, AMOUNT, "--key", "locker")["payment"]["payee_texts"] == SOLD
    assert partner(server.lnurl, AMOUNT, fails=11)["payment"]["payee_texts"] == SOLD
    assert SOLD["message"] in purse.said


def test_again_pays_anew_unless_it_repeats_a_command_that_missed_its_receipt(purse, partner, payee):
    words = payee[0], AMOUNT, "--again"
    assert [partner(*words)["outcome"] for _ in range(2)] == ["paid", "paid"]
    partner.lies[ChannelPaymentShown] = lost
    partner(*words, fails=7)
    partner.lies.clear()
    settle(purse)
    assert (refusal(partner(*words, fails=11)), times_paid(purse)) == (PAID, (0, 3))
    assert partner(*words)["outcome"] == "paid"


def test_a_recovered_first_device_pays_only_with_again(purse, partner, server):
    recover(purse)
    for more in ((), ("--key", "tea"), ("--key", "tea", "--again"), ("--via", "swap")):
        assert refusal(partner(server.address, AMOUNT, *more, fails=4)) == ("programs-held", None)
    assert refusal(partner(*ADDRESS, "--key", "tea", fails=4)) == ("programs-held", None)
    assert partner(server.address, AMOUNT, "--again")["outcome"] == "paid"


def test_a_key_that_is_taken_during_the_review_follows_no_other_bill(purse, partner, server):
    partner.lies[SourceQuoted] = lambda it: purse.queue({"tea": purse.cluster.peer_invoice(MSAT)[0]}) and it
    assert refusal(partner(server.address, AMOUNT, "--key", "tea", fails=2)) == ("key-reused", None)


def test_an_old_invoice_is_not_shown_as_new(purse, partner, shop):
    offer = shop.offer(MSAT)
    for age_s, exit_code, word in ((1_800, 0, "30 minutes old"), (10**6, 2, "expired")):
        old = shop.issuer.invoice(offer, now_s=int(time.time()) - age_s)
        partner.lies[SourceQuoted] = lambda it, text=old: SourceQuoted(replace(it.found, invoice=text))
        partner(offer, "--dry-run", fails=exit_code)
        assert word in purse.said + purse.out


def test_no_swap_starts_beside_a_payment_through_a_channel(purse, partner, server):
    partner.lies[ChannelPaymentShown] = lost
    partner(server.address, AMOUNT, fails=7)
    assert partner(server.address, AMOUNT, "--via", "swap", *FEE, fails=2)["outcome"] == "pending"
    settle(purse)
    assert times_paid(purse) == (0, 1)


def test_a_lost_answer_is_pending_and_its_repeat_follows_the_payment(purse, partner, server):
    partner.lies[ChannelPaymentShown] = lost
    assert partner(server.address, AMOUNT, fails=7)["outcome"] == "pending"
    assert partner(server.address, AMOUNT)["preimage"]
    assert times_paid(purse) == (0, 1)


def test_a_failure_is_reported(purse, partner, shop):
    offer = shop.offer(MSAT)
    shop.network.issuers.remove(shop.issuer)
    assert partner(offer, fails=7)["outcome"] == "not_paid"


def test_another_invoice_or_receipt_is_not_believed(purse, partner, shop):
    offer, thief = shop.offer(), Issuer("thief")
    for invoice in (thief.invoice(thief.offer(), MSAT), shop.issuer.invoice(offer, MSAT + 1)):
        partner.lies[SourceQuoted] = lambda it, text=invoice: SourceQuoted(replace(it.found, invoice=text))
        assert partner(offer, AMOUNT, fails=8)["error"]["code"] == "draft-mismatch"
    partner.lies.clear()

    def forged(standing):
        payment = standing.result.payment
        payment = replace(payment, invoice=replace(payment.invoice, preimage="11" * 32))
        return replace(standing, result=replace(standing.result, payment=payment))

    partner.lies[Standing] = forged
    assert refusal(partner(offer, AMOUNT, fails=7)) == ("malformed-reply", "pending")


def test_a_links_address_is_not_paid_after_its_offer(purse, partner, shop):
    purse("pay", offer := shop.offer(), AMOUNT)
    assert refusal(partner(link_of(offer), *FEE, fails=11)) == PAID
