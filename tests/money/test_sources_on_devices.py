# tier: all
"""A phone and the dashboard pay an offer or a Lightning address once, and check what the first device fetches."""

# ruff: noqa: F811

import dataclasses
import threading
import time
from functools import partial
from types import SimpleNamespace

import pytest
from handset.sources import Handset, dashboard_of, settle
from money.test_one_bill_one_payment import FEE, SATS, made, purse, times_paid  # noqa: F401
from money.test_paying_sources import MSAT, link_of, payee, recover, server, shop  # noqa: F401
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.offers import Issuer, forged, key_of
from worlds.pairings import raises_code

from assent._client.payments.results.paging import page_of_payments
from assent._client.settings.device_access import allow_devices
from assent.events import ignore
from assent.phone.lightning import InvoiceQuestion
from assent.phone.tokens import Tokens
from assent.phone.wallet_service import _MAX_RESULT_BYTES
from assent.service.devices import DeviceRequests
from cluster.errors import PeerError, UsageError
from cluster.features.phone.device.wallet.typed import Typed
from cluster.process.party import opened
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.service.invoice_payloads import QuoteSource, SourceQuoted
from cluster.protocol.requests.service.phone_requests import PhoneRequest, write_phone_request
from cluster.protocol.requests.service.wallet_payloads import DraftCancel, DraftTransfer, Payee
from cluster.signer.node.owner_commands import Freeze, Thaw
from taproot import Network
from taproot.lightning import offer_invoices as lni
from taproot.lightning import offers

AMOUNT = f"{SATS} sat"


@pytest.fixture
def phone(purse):
    return Handset(purse)


@pytest.fixture(params=["phone", "dashboard"])
def opens(request, purse, monkeypatch):
    return lambda: Handset(purse) if request.param == "phone" else dashboard_of(purse, monkeypatch)


def quote(page, to, amount=AMOUNT, **more):
    return page("quote-invoice", wallet="vault", to=to, amount=amount, **more)


def pay(page, quoted):
    return page("pay", spend=quoted["spend"])


def listed(page):
    return page("lightning", wallet="vault", fresh=True)["wallets"][0]["payments"]


def test_only_the_owners_word_about_the_newest_payment_pays_again(purse, opens, payee):
    (to, fetches), page, other = payee, opens(), opens()
    first, rival = quote(page, to), quote(other, to)
    paid = pay(page, first)["payment"]
    assert pay(page, first)["code"] == pay(other, rival)["code"] == "stale-draft"
    assert not quote(opens(), to, after=paid)["earlier"]["may_repeat"]
    settle(purse)
    earlier = quote(opens(), f"LIGHTNING:{to.upper()}")["earlier"]
    assert (earlier["id"], earlier["may_repeat"], len(fetches), times_paid(purse)) == (paid, True, 2, (0, 1))

    second, rival = quote(page, to, after=paid), quote(other, to, after=paid)
    newest = pay(page, second)["payment"]
    settle(purse)
    assert pay(other, rival)["code"] == "stale-draft"
    assert (quote(page, to, after=paid)["earlier"]["id"], times_paid(purse)) == (newest, (0, 2))
    shown = {(each["to"], each["address"], bool(each["preimage"])) for each in listed(opens())}
    assert shown == {(first["to"], to if "@" in to else "", True)}


def test_a_lost_answer_and_a_replay_after_a_restart_pay_once(purse, phone, payee):
    def lost(_):
        raise PeerError("no answer", code="first-device-unreachable")

    quoted = quote(phone, payee[0])
    phone.lie = lost
    assert pay(phone, quoted)["code"] == "outcome-unknown"
    settle(purse)
    replayed = dataclasses.replace(phone.service, tokens=Tokens()).answer("vault", phone.sent[-1])
    assert (quote(Handset(purse), payee[0])["earlier"]["id"], times_paid(purse)) == (
        replayed.payment.id,
        (0, 1),
    )


def test_an_amount_is_needed_only_if_the_payee_sets_none(purse, phone, shop, server):
    for to, amount, problem in (
        (shop.offer(), "", "empty"),
        (shop.offer(MSAT), "9 sat", "differs"),
        (server.address, "", "payee"),
        (server.address, "1 BTC", "payee"),
    ):
        error = quote(phone, to, amount)
        assert (error["field"], error["problem"]) == ("amount", problem)
    server.terms |= {"minSendable": MSAT, "maxSendable": MSAT}
    blinded, _ = purse.cluster.peer.network.blinded_invoice(MSAT, int(time.time()))
    for to in (shop.offer(MSAT + 1), link_of(shop.offer(), ""), server.lnurl, blinded):
        pay(phone, quote(phone, to, ""))
        settle(purse)
        assert not quote(phone, to, "").get("spend")
    assert times_paid(purse) == (0, 4)


def test_a_phone_refuses_an_invoice_that_is_not_for_what_was_entered(purse, phone, shop, server):
    offer, issuer, thief = shop.offer(), shop.issuer, Issuer("thief")
    for to, invoice, code in (
        (offer, thief.invoice(thief.offer(), MSAT), "draft-mismatch"),
        (offer, issuer.invoice(shop.offer(0, "cake"), MSAT), "draft-mismatch"),
        (offer, issuer.invoice(offer, MSAT + 1), "draft-mismatch"),
        (offer, purse.cluster.peer_invoice(MSAT)[0], "draft-mismatch"),
        (offer, issuer.invoice(offer, MSAT, signer=key_of("thief")), "malformed-reply"),
        (offer, forged(issuer.invoice(offer, MSAT), {lni.HASH: bytes(32)}), "malformed-reply"),
        (server.address, purse.cluster.peer_invoice(MSAT + 1)[0], "draft-mismatch"),
        (server.address, thief.invoice(thief.offer(), MSAT), "draft-mismatch"),
    ):
        phone.lie = lambda answer, text=invoice: SourceQuoted(replace(answer.found, invoice=text))
        assert quote(phone, to)["code"] == code


def test_a_phone_takes_no_other_invoices_receipt(purse, phone, server):
    paid, (other, preimage) = pay(phone, quote(phone, server.address)), purse.cluster.peer_invoice(MSAT)

    def forged(answer):
        channel = replace(answer.payment.channel, invoice=other)
        receipt = replace(answer.payment.invoice, preimage=preimage.hex())
        return replace(answer, payment=replace(answer.payment, channel=channel, invoice=receipt))

    phone.lie = forged
    assert phone("channel-payment", wallet="vault", **paid)["code"] == "malformed-reply"


def test_a_device_cannot_pass_its_own_invoice_off_as_that_of_an_address(purse, phone, server):
    own, _ = purse.cluster.peer_invoice(MSAT)
    phone.lie = lambda answer: SourceQuoted(replace(answer.found, invoice=own))
    quoted = quote(phone, server.address)
    phone.lie = lambda answer: answer
    assert (pay(phone, quoted)["code"], listed(phone)) == ("stale-draft", [])


@pytest.mark.parametrize("to", ["shop@example.com", Issuer().offer()], ids=["address", "offer"])
def test_no_transaction_is_drafted_for_a_source(to):
    with raises_code(UsageError, "no-channel-wallet"):
        Typed.read(to, AMOUNT, Network.REGTEST)


def test_only_one_half_of_a_link_is_paid(purse, shop, monkeypatch):
    page, link = dashboard_of(purse, monkeypatch), link_of(shop.offer())
    assert page("read-payee", wallet="vault", to=link)["has_offer"]
    draft = page("draft", wallet="vault", to=link, rate="2")
    pay(page, quote(page, link, ""))
    assert "error" in pay(page, draft)
    settle(purse)
    assert not page("draft", wallet="vault", to=link, rate="2").get("spend")
    assert times_paid(purse) == (0, 1)


def test_a_saved_name_with_an_at_sign_is_no_lightning_address(purse, monkeypatch):
    page = partial(dashboard_of(purse, monkeypatch), wallet="vault")
    for name in ("ann@work", "ann@work.example"):
        purse("label", MINER, name)
        assert page("read-payee", to=name)["to"] == MINER
    assert page("draft", to=name, amount=AMOUNT, rate="2")["payments"][0]["to"] == MINER
    assert page("read-payee", to="anne@work.example")["code"] == "ambiguous-payee"
    assert page("read-payee", to="bob@home")["code"] == "unknown-payee"
    assert all(page("read-payee", to=to)["is_source"] for to in (f"lightning:{name}", "bob@home.example"))


def test_the_first_device_asks_no_server_for_a_present_or_former_name(purse, phone, server):
    purse("label", MINER, name := server.address)
    assert quote(phone, name)["problem"] == "lightning"
    purse("pay", name, AMOUNT, *FEE)
    purse("label", MINER, "Ann")
    assert (quote(phone, name)["code"], server.asked) == ("ambiguous-payee", [])
    assert quote(phone, f"lightning:{name}")["spend"]


def test_a_long_invoice_is_paid_and_listed(purse, opens, shop):
    page, shop.terms = opens(), {"changes": {201: bytes(9_000)}}
    pay(page, quote(page, shop.offer()))
    settle(purse)
    [shown] = listed(page)
    assert shown["preimage"] and len(shown["channel"]["invoice"]) > 15_000


def test_the_longest_lists_fit_one_relayed_answer(phone, shop, monkeypatch):
    shop.terms = {"changes": {201: bytes(9_000)}}
    pay(phone, quote(phone, shop.offer()))
    monkeypatch.setattr(
        "assent.phone.lightning.page_of_payments",
        lambda wallet, most: SimpleNamespace(payments=page_of_payments(wallet, 1).payments * most),
    )
    assert len(listed(phone)) == 10
    monkeypatch.setattr("assent.phone.lightning.stored_channel_wallets", lambda _: ["channels"] * 8)
    shown = phone.service.answer("vault", phone.sent[-1])
    assert len(encode(shown)) <= _MAX_RESULT_BYTES and all(wallet.payments for wallet in shown.wallets)


@pytest.mark.parametrize("price", ["5.00 USD", "500 JPY", "0.500 KWD"])
def test_a_price_in_another_currency_is_shown(phone, shop, price):
    offer = shop.offer(500, changes={offers.CURRENCY: price[-3:].encode()})
    error = quote(phone, offer, "")
    assert price in error["error"] and error["problem"] == "payee"
    assert quote(phone, offer)["price"] == price


def test_a_recovered_first_device_warns_of_what_it_may_have_paid(purse, opens, shop, monkeypatch):
    links = (
        link_of(shop.offer()),
        f"bitcoin:{MINER}?amount=0.00002&lightning={purse.cluster.peer_invoice(MSAT)[0]}",
    )
    for is_recovered in (False, True):
        for link in links:
            draft = dashboard_of(purse, monkeypatch)("draft", wallet="vault", to=link, rate="2")
            assert ("recovered" in str(draft["notices"])) is is_recovered
        assert quote(opens(), links[0])["is_held"] is is_recovered
        recover(purse)
    purse.printed("pay", links[0])
    assert "cannot tell whether this link" in purse.said + purse.out


@pytest.mark.parametrize("way", ["dashboard", "channel", "swap"])
def test_a_silent_payee_delays_no_cancel_and_no_other_device(purse, server, way):
    cluster, asked, over = purse.cluster, threading.Event(), threading.Event()
    with opened(purse.datadir, "client") as party:
        allow_devices(party, (), may_act=True)
    devices = DeviceRequests(ignore, purse.datadir, purse.keys, lambda: cluster.roster)

    def signed(wish, node="node0"):
        request = PhoneRequest(cluster.savings.wallet_id, bytes(16), wish, "client")
        return {"errand": write_phone_request(request, cluster.seats[node].identity, cluster.roster).hex()}

    def start(request):
        return devices._waiting[devices.accept(request)]

    server.make_invoice = lambda _: asked.set() or (over.wait() and {})
    wish = QuoteSource(server.address, MSAT, None)
    requests = {
        "dashboard": {"do": "invoices", "wallet": "vault", "wish": encode(InvoiceQuestion(wish)).hex()},
        "channel": signed(wish),
        "swap": signed(DraftTransfer((Payee(server.address, SATS),))),
    }
    slow = start(requests[way])
    try:
        assert asked.wait(60)
        assert b"unknown-payment" in start(signed(DraftCancel("rent"))).result()
        assert b"invalid-amount" in start(signed(replace(wish, amount_msat=1), "node1")).result()
        assert not slow.done()
    finally:
        over.set()
        slow.exception()


def test_a_freeze_after_the_review_pays_nothing_and_a_thaw_allows_a_new_payment(purse, phone, shop):
    cluster, offer = purse.cluster, shop.offer()
    for command, paid in ((Freeze, 0), (Thaw, 1)):
        quoted = command is Freeze and quote(phone, offer)
        for name in cluster.node_names:
            cluster.answer(name, command(cluster.wallet.wallet_id))
        cluster.run(ms=1_000)
        pay(phone, quoted or quote(phone, offer))
        settle(purse)
        assert times_paid(purse) == (0, paid)
