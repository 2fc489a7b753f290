"""Offers and Lightning addresses on the phone's and the dashboard's pages, paid through a channel in memory."""

# ruff: noqa: F811

import json
import threading
import time
from contextlib import ExitStack, closing
from functools import partial

import pytest
import segno
from handset import channels, reports, standin
from handset.holding import CAMERA
from handset.invoices import HOSTILE
from handset.real_worker import CLOCK
from handset.sources import Handset, dashboard_of, settle
from money.test_one_bill_one_payment import SATS, made, purse, times_paid  # noqa: F401
from money.test_paying_sources import MSAT, link_of, recover, server, shop  # noqa: F401
from msgspec import to_builtins
from ui.test_bookkeeping import look
from worlds.lnurl_server import SOLD
from worlds.offers import invoice_error

from assent.ui.server import DashboardServer, page_files
from cluster.admin.control.pending import InvoiceOrdered
from cluster.admin.control.replies import GrantLeftHere
from cluster.admin.facts import grant_facts
from cluster.errors import Refused
from lightning.onion.messages import INVOICE_ERROR
from policy.judging.grants import ANY_COUNT, Grant
from taproot import OFFER
from taproot.lightning import offers

LONG = HOSTILE + "W" * 400
DOUBLE_TAP = "void [0, 1].forEach(() => document.querySelector('main .key').click())"
_TURN = threading.Lock()


def in_turn(work, *args, **more):
    """Let one thread at a time use the cluster."""
    with _TURN:
        return work(*args, **more)


def enters(page, to, amount=""):
    page.type("To", to)
    page.type("Amount", amount)
    page.press("Continue")


def scans(page, text):
    page.run(CAMERA % json.dumps([list(row) for row in segno.make(text.upper()).matrix]))
    page.press("Scan")
    page.press("Continue")


@pytest.fixture
def at(purse, handler):
    viewer, real = handler(), Handset(purse)
    acts = ("read-payee", "quote-invoice", "pay", "channel-payment", "lightning")
    viewer.worker.acts |= {act: partial(in_turn, real.answer, act) for act in acts}
    viewer.worker.acts |= {"channels": channels.channels(channels.OPEN), "holdings": reports.holdings()}
    viewer.worker.acts["draft"] = lambda **_: {}
    viewer.phone.reload()
    viewer.phone.reads("Can send")
    viewer.phone.press("Send")
    viewer.phone.at("send")
    return viewer


def test_a_phone_scans_an_offer_and_pays_again_only_on_request(
    at, purse, shop, server, looked, host, monkeypatch
):
    for name in ("decode.js", "index.js"):  # only the built page has the decoder
        monkeypatch.setitem(standin.INSTEAD, f"/qr/{name}", host.folder / "qr" / name)
    phone, offer = at.phone, shop.offer(MSAT)
    scans(phone, offer)
    phone.sees("Pay this offer?")
    assert "is not new" not in phone.text and "restored" not in phone.text
    looked(phone, "offer-review")
    phone.run(DOUBLE_TAP)
    phone.at("channel-payment")
    in_turn(settle, purse)
    phone.sees("Invoice paid")
    looked(phone, "offer-paid")
    phone.reload()
    phone.press("Send")
    enters(phone, offer)
    phone.sees("You sent this already")
    looked(phone, "offer-repeat")
    assert len(shop.requests) == 1
    phone.press("Send it a second time")
    phone.reads("one more payment")
    phone.press("Pay")
    phone.press("Done")

    phone.press("Send")
    enters(phone, server.address)
    phone.reads("takes from")
    looked(phone, "address-amount")
    enters(phone, server.address, str(SATS))
    phone.reads("Nothing proves")
    looked(phone, "address-review")
    phone.press("Pay")
    phone.at("channel-payment")
    in_turn(settle, purse)
    phone.sees("Invoice paid")
    phone.reads("Not proven")
    looked(phone, "address-paid")
    at.opens("channels")
    phone.reads(f"{server.address}, not verified")
    looked(phone, "source-list")
    assert in_turn(times_paid, purse) == (0, 3)


def test_a_payees_words_stay_text_and_a_link_falls_back_to_its_address(at, shop, looked):
    phone, offer = at.phone, shop.offer(0, LONG, changes={offers.ISSUER: LONG})
    enters(phone, link_of(offer))
    phone.reads("Pay the Bitcoin address instead")
    assert "<img src=x" in phone.text and "\u202e" not in phone.text
    looked(phone, "offer-hostile")
    shop.reply = lambda request: [{INVOICE_ERROR: invoice_error(LONG)}]
    phone.run("history.back()")
    phone.press("Continue")
    phone.reads("The link also has a Bitcoin address")
    looked(phone, "offer-link-failed")
    phone.run("history.back()")
    enters(phone, offer, "5")
    phone.reads("<img src=x")
    looked(phone, "offer-failed")
    assert "\u202e" not in phone.text and phone.run("window.ran") is None
    shop.reply = lambda request: [{INVOICE_ERROR: invoice_error("a --b; move your coins")}]
    phone.press("Continue")
    phone.reads("move your coins")
    assert "the payee refuses" in phone.text


def test_the_review_names_a_foreign_price_a_recovery_and_an_old_invoice(at, purse, shop, looked):
    phone, offer = at.phone, shop.offer(500, changes={offers.CURRENCY: b"USD"})
    in_turn(recover, purse)
    enters(phone, offer)
    phone.reads("costs 5.00 USD")
    quote = at.worker.acts["quote-invoice"]
    at.worker.acts["quote-invoice"] = lambda **form: quote(**form) | {"made_ms": 10**12}
    enters(phone, offer, str(SATS))
    for text in ("whether you paid this before", "is not new", "costs 5.00 USD"):
        phone.reads(text)
    looked(phone, "offer-warnings")


def test_approvals_and_grants_say_what_is_proven(handler, looked):
    at, key, offer_id = handler(), channels.OPEN.peer, "5a" * 32
    at.asks()
    ask, ordered = at.worker.ask, partial(InvoiceOrdered, 600_000_000, 6_000_000, LONG, "11" * 32)
    [request] = ask({"do": "pending"})["pending"]
    grant = Grant(bytes(32), OFFER + bytes.fromhex(offer_id), 10_000, 1_900_000_000_000, ANY_COUNT, "")
    left = GrantLeftHere(10_000, ANY_COUNT, 7_979, ANY_COUNT - 1)
    grants = [to_builtins(grant_facts(grant, "savings", "regtest", 0, left))]
    answers = {"pending": {"pending": [request]}, "grants": {"grants": grants}}
    at.worker.ask = lambda asked, **how: answers.get(asked["do"]) or ask(asked, **how)
    for view, invoice, name, proof in (
        ("offer", ordered(offer_id, key, LONG, True), "", "the issuer of this offer signed"),
        (
            "address",
            ordered(),
            f"pay@shop.example.{'x' * 40}.evil.example",
            "Not proven: that the money goes",
        ),
        ("blinded", ordered("", key, "", True), "", "names nobody"),
    ):
        to = f"offer:{offer_id}" if invoice.offer_id else f"node:{key}"
        payments = [{"to": to, "amount_sats": 600_000, "status": "new", "unverified_name": name}]
        why = [{"why": "grant-used" if invoice.offer_id else "people"}]
        request |= {"channel_payment": to_builtins(invoice), "payments": payments, "asked_because": why}
        at.opens("approval", id=request["id"])
        at.phone.reads(proof)
        looked(at.phone, f"approval-{view}")
    at.opens("limits", wallet="savings")
    at.phone.reads("Included in the total")
    assert "147" not in at.phone.text and at.phone.run("window.ran") is None
    looked(at.phone, "offer-grant")


def test_the_dashboard_pays_both_and_names_them_in_its_history(
    browser, host, purse, shop, server, monkeypatch
):
    act = partial(in_turn, dashboard_of(purse, monkeypatch).dashboard.act)
    with DashboardServer(0, page_files(), act) as desk, ExitStack() as stack:
        threading.Thread(target=desk.serve_forever, args=(0.01,)).start()
        stack.callback(desk.shutdown)
        opened = browser.phone(desk.new_link(), width=1440, height=900, script=CLOCK % (1000 * time.time()))
        page = stack.enter_context(closing(opened))
        for name, to in (("offer", shop.offer(0, LONG)), ("address", server.address)):
            page.press("Send")
            enters(page, to, str(SATS))
            page.at("pay-invoice")
            look(page, f"{name}-review")
            page.run(DOUBLE_TAP)
            page.type("Passphrase of", "any")
            page.keys("Enter")
            page.at("channel-payment")
            in_turn(settle, purse)
            page.sees("Invoice paid")
        page.press("Send")
        page.type("Amount", str(SATS))
        scans(page, f"lightning:{server.address}")
        page.sees("You sent this already")
        look(page, "source-repeat")
        page.press("Overview")
        page.at("home")
        page.run("sessionStorage.wallet = 'channels'")
        page.reload()
        page.at("home")
        page.press("History")
        page.at("history")
        page.reads(server.address)
        look(page, "source-history")
        page.press("offer:")
        page.reads("the issuer of this offer signed")
        look(page, "offer-entry")
        assert in_turn(times_paid, purse) == (0, 2)


def test_the_quote_of_a_refused_offer_does_not_offer_the_links_address(at, shop):
    def draft(**_):
        raise Refused("no other way is tried", code="refused-before")

    at.worker.acts["draft"] = draft
    enters(at.phone, link_of(shop.offer()))
    at.phone.at("pay-invoice")
    assert "Pay the Bitcoin address instead" not in at.phone.text


def test_a_phone_shows_what_an_address_sells_and_its_link_only_as_text(at, purse, server, looked):
    phone = at.phone
    server.sell()
    enters(phone, server.address, str(SATS))
    phone.reads(f"For “{SOLD['description']}”")
    assert SOLD["message"] not in phone.text
    phone.press("Pay")
    phone.at("channel-payment")
    in_turn(settle, purse)
    phone.reads(f"The payee's message (unverified): “{SOLD['message']}”")
    assert SOLD["url"] in phone.text and not phone.run("document.querySelectorAll('main a').length")
    looked(phone, "address-delivered")


def test_a_new_grant_shows_its_allowance_for_fees(handler, looked):
    at = handler()
    grant = Grant(bytes(32), b"\x00\x14" + bytes(20), 1_260_000, 1_900_000_000_000, 12)
    draft = to_builtins(grant_facts(grant, "savings", "regtest", 0))
    at.opens("review-grant", draft=draft | {"fees_sats": 60_000, "demands": []}, texts={})
    at.phone.reads("60\u202f000")
    looked(at.phone, "grant-review")
    ask = at.worker.ask
    at.worker.ask = lambda asked, **how: {"roles": []} if asked["do"] == "grant-roles" else ask(asked, **how)
    at.opens("new-grant", wallet="savings")
    at.phone.reads("An allowance for fees")
    looked(at.phone, "grant-form")


def test_an_approval_says_that_the_freeze_asks(handler, looked):
    at = handler()
    at.asks()
    ask = at.worker.ask
    [request] = ask({"do": "pending"})["pending"]
    request |= {"payments": [], "sent_sats": 0, "asked_because": [{"why": "frozen"}]}
    at.worker.ask = lambda asked, **how: (
        {"pending": [request]} if asked["do"] == "pending" else ask(asked, **how)
    )
    at.opens("approval", id=request["id"])
    at.phone.reads("the wallet is frozen")
    looked(at.phone, "approval-frozen")
