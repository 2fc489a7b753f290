# tier: all
"""Paying and creating invoices in the HTTP API, the Python API, the dashboard and on the phone, up to the host."""

import asyncio
import os
import time
from functools import partialmethod
from types import SimpleNamespace

import pytest
from handset.invoices import FirstDevice
from money.test_channels_shown import SECRET, control_socket_of, with_channel_wallet
from msgspec.structs import replace
from ui.test_acts import Page
from worlds import swaps
from worlds.http_api import PaperApi
from worlds.lnurl_server import lnurl_server
from worlds.pairings import raises_code
from worlds.paper_money import POLICY, a_home
from worlds.paper_service import ServedPocket
from worlds.phone_app import PhoneApp
from worlds.policed import PolicedWorld
from worlds.shown_channels import ScriptedHost

import assent
from assent._client.channels.invoices.handing_out import InvoiceWarned
from assent._client.channels.invoices.wish import InvoiceWish
from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from assent.http.invoice_intake import InvoiceIntake
from assent.phone.lightning import answer_dashboard
from cluster.features.channels.protocol.clients.payments import PayTrouble
from cluster.features.channels.protocol.members.orders import Refused
from cluster.process.party import opened, unseal_seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.service.invoice_payloads import (
    CancelInvoice,
    PayQuoted,
    PaySource,
    QuoteInvoice,
    QuoteSource,
)
from cluster.protocol.requests.service.phone_requests import needs_owner
from taproot.lightning.invoices import read_invoice


def an_invoice(sats=2_100, **more):
    return swaps.invoice(int(time.time()), sats, os.urandom(4).hex(), **more)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    with with_channel_wallet():
        return a_home(tmp_path_factory.mktemp("invoices"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    return ServedPocket(home, monkeypatch, capsys)


@pytest.fixture
def host(home, pocket, monkeypatch):
    return ScriptedHost(home, home.channel_wallet, monkeypatch)


def of_channels(client):
    client.wallet = "channels"
    return client


def test_a_token_queues_an_invoice_once_for_its_key_and_only_with_its_scope(pocket, host):
    with PaperApi(pocket).running() as api:
        client, body = of_channels(api.client()), {"key": "k", "invoice": an_invoice(), "max_fee_msat": 7}
        first, again = client.post("invoice-payments", body), client.post("invoice-payments", body)
        assert (first.status, again.status, again["payment"]["id"]) == (201, 200, first["payment"]["id"])
        channel = client.payment(first["payment"]["id"])["channel"]
        assert (channel["amount_msat"], channel["max_fee_msat"], first["outcome"]) == (
            2_100_000,
            7,
            "pending",
        )
        for changes, error in (
            ({"invoice": an_invoice()}, (409, "key-reused")),
            ({"key": "l"}, (409, "invoice-already-funded")),
            ({"key": "l", "invoice": an_invoice(network="mainnet")}, (422, "invalid-invoice")),
            ({"key": "l", "invoice": an_invoice(0)}, (422, "invoice-without-amount")),
            ({"key": "l", "invoice": swaps.invoice(1_000)}, (422, "invoice-expired")),
        ):
            assert client.post("invoice-payments", body | changes).error == error
        assert client.post("/v1/wallets/vault/invoice-payments", body).error == (422, "no-channel-wallet")
        for terms, status in (({"scopes": ("read", "receive")}, 403), ({"wallet": "vault"}, 404)):
            other = of_channels(api.client(*terms.pop("scopes", ()), **terms))
            assert other.post("invoice-payments", body).status == status
        assert len(client.get("payments")["payments"]) == 1
        tip = {"key": "tip", "invoice": swaps.invoice(int(time.time()), 0, "tip", features=1 << 8 | 1 << 14)}
        tipped = client.post("invoice-payments", tip | {"amount_msat": 1_001})
        assert tipped["payment"]["channel"]["amount_msat"] == 1_001
        assert client.post("invoice-payments", tip | {"amount_msat": 1_002}).status == 409
        for payment_hash, count in ((read_invoice(body["invoice"]).payment_hash, 1), (bytes(32), 0)):
            assert len(client.get("payments", payment_hash=payment_hash.hex())["payments"]) == count
        assert (
            client.post(f"payments/{first['payment']['id']}/cancel", {})["payment"]["status"] == "withdrawn"
        )


def test_an_invoice_is_created_once_for_its_key_and_listed_in_pages(pocket, host):
    with PaperApi(pocket).running() as api:
        till, body = (
            of_channels(api.client("receive", "read")),
            {"key": "order", "amount_msat": 1_500, "note": "tea"},
        )
        first, again = till.post("invoices", body), till.post("invoices", body)
        assert (first.status, again.status, again["invoice"]) == (201, 200, first["invoice"])
        read = read_invoice(first["invoice"]["invoice"])
        assert (read.amount_msat, read.words) == (1_500, "tea")
        assert till.post("invoices", body | {"amount_msat": 1}).error == (409, "key-reused")
        assert of_channels(api.client("read", "pay")).post("invoices", body).error == (403, "missing-scope")
        wallet = assent.Wallet.open("client", passphrase=SECRET, name="channels")
        newer = wallet.create_invoice(9_000, key="next")
        assert wallet.invoice("next") == newer == wallet.invoices(1)[0]
        page = till.get("invoices", limit=1)
        assert page["invoices"][0]["key"] == "next"
        assert till.get("invoices", limit=1, before=page["next"])["invoices"] == [first["invoice"]]
        assert till.get(f"invoices/{read.payment_hash.hex()}")["invoice"] == first["invoice"]
        assert till.get(f"invoices/{'0' * 64}").error == (404, "unknown-invoice")
        host.status = None
        assert till.post("invoices", body | {"key": "new"}).error == (503, "channel-host-unreachable")


def test_a_program_is_warned_of_an_invoice_that_cannot_be_paid_now(pocket, host, monkeypatch):
    host.hosted = replace(host.hosted, trouble=None)
    host.status = replace(host.status, channels=(host.hosted,))
    with PaperApi(pocket).running() as api:
        till = of_channels(api.client("receive", "read"))

        def warned(key, msat):
            return [
                each["code"] for each in till.post("invoices", {"key": key, "amount_msat": msat})["warnings"]
            ]

        assert warned("asleep", 1_000) == ["too-little-capacity", "members-asleep"]
        host.status = replace(host.status, awake=(0, 1, 2))
        with monkeypatch.context() as patch:  # the figures that a running service has stored are out of date
            patch.setattr("assent._client.channels.invoices.invoicing.has_service", lambda wallet: True)
            assert (warned("fine", 1_000), warned("large", 10**9)) == ([], ["too-little-capacity"])
        host.status = replace(host.status, channels=(replace(host.hosted, is_connected=False),))
        assert warned("away", 1_000) == ["too-little-capacity", "peer-away"]
        assert [each["code"] for each in till.get("/v1/channels")["wallets"][0]["warnings"]] == ["peer-away"]


class HeldThread:
    """Runs the tasks only once all requests have arrived."""

    def __init__(self, wallet):
        self.wallet = wallet

    async def run(self, _name, _token, task):
        await asyncio.sleep(0)
        return task(self.wallet)


def test_invoices_that_wait_together_share_one_call_and_no_refusal(pocket, host):
    async def ask(intake, *wishes):
        token = SimpleNamespace(wallet_id=b"")
        asked = (intake.submit("channels", token, InvoiceWish(msat, "", 3_600, key)) for key, msat in wishes)
        results = await asyncio.gather(*asked, return_exceptions=True)
        return [
            getattr(each, "code", None) or (each[0].invoice.key, each[0].invoice.amount_msat, each[1])
            for each in results
        ]

    with opened(pocket.datadir, "client") as party:
        book = wallets_of_client(party)
        session = ClientSession(ignore, party, party.keys(unseal_seed(pocket.datadir, SECRET.encode())), book)
        with open_wallet(ignore, pocket.datadir, KnownWallet.of(book.wallets["channels"]), party) as wallet:
            intake = InvoiceIntake(HeldThread(wallet), lambda _: session)
            asyncio.run(ask(intake, ("first", 1_000)))
            calls = host.calls
            assert asyncio.run(ask(intake, ("a", 1), ("b", 2), ("a", 1), ("a", 3))) == [
                ("a", 1, True),
                ("b", 2, True),
                ("a", 1, False),
                "key-reused",
            ]
            assert host.calls == 2 * calls
            assert asyncio.run(ask(intake, ("b", 9), ("c", 4))) == ["key-reused", ("c", 4, True)]


def test_a_program_is_told_why_channels_cannot_pay(host):
    wallet = assent.Wallet.open("client", passphrase=SECRET, name="channels")
    host.refusal = Refused(PayTrouble.NO_ROUTE, "no route")
    with pytest.raises(assent.PeerError, match="no route"):
        wallet.pay_invoice(an_invoice(), key="far")
    with raises_code(assent.ConfigError, "no-channel-wallet"):
        assent.Wallet.open("client", passphrase=SECRET).pay_invoice(an_invoice(), key="far", via="channel")
    with pytest.raises(ValueError, match="must agree"):
        wallet.pay_invoice(an_invoice(), key="far", max_fee_msat=1, provider="https://swaps.example")
    with raises_code(assent.UsageError, "passphrase-required"):
        assent.Wallet.open("client", name="channels").create_invoice(1_000, key="locked")


def test_a_program_is_warned_of_an_invoice_that_cannot_be_paid_or_asks_for_a_refusal(pocket, host):
    events = []
    wallet = assent.Wallet.open("client", passphrase=SECRET, name="channels", progress=events.append)
    with raises_code(assent.Refused, "cannot-receive"):
        wallet.create_invoice(9_000, key="strict", must_be_payable=True)
    wallet.create_invoice(9_000, key="warned")
    assert "too-little-capacity" in [it.warning.code for it in events if isinstance(it, InvoiceWarned)]
    host.recover()
    assert wallet.create_invoice(9_000, key="strict", must_be_payable=True).status == "open"


def test_the_dashboard_pays_only_with_the_passphrase(home, pocket, host):
    page = Page(pocket.datadir)
    with control_socket_of(pocket):
        quote = page("quote-invoice", wallet="vault", to=an_invoice())
        assert (quote["holder"], quote["fee_msat"], quote["max_fee_msat"]) == ("channels", 1_002, 21_000)
        assert "error" in page("pay", spend=quote["spend"])
        paid = page("pay", spend=quote["spend"], secret=page.secret())
        assert page("channel-payment", wallet="vault", **paid)["hash"] == quote["hash"]
        shown = page("payment", wallet="channels", payment=paid["payment"])
        assert (shown["sent_sats"], shown["nodes_needed"]) == (2_100, 3)
        terms = {"wallet": "vault", "holder": "channels", "amount": "50 sat", "note": "tea"}
        assert page("make-invoice", **terms)["code"] == "cannot-receive"
        host.recover()
        made = page("make-invoice", **terms)
        [listed] = page("lightning", wallet="vault", fresh=True)["wallets"]
        assert (listed["payments"][0]["id"], listed["invoices"][0]["hash"]) == (paid["payment"], made["hash"])
        unknown = page("cancel-invoice", wallet="vault", holder="channels", hash="ab" * 32)
        assert unknown["code"] == "unknown-invoice"
    wish = PayQuoted("channels", bytes(16), an_invoice(), 0, "", None)
    assert needs_owner(wish)
    with raises_code(assent.UsageError, "unknown-verb"):
        answer_dashboard(pocket.datadir, home.world.keys["client"], "vault", encode((wish,)).hex())


def test_only_the_owners_phone_and_members_pay_and_each_quote_once(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(PolicedWorld, "__init__", partialmethod(PolicedWorld.__init__, n=4))
    with with_channel_wallet():
        app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=POLICY)
    home, counter, text = app.pocket.home, app.counter, an_invoice()
    ScriptedHost(home, home.channel_wallet, monkeypatch).recover()
    assert app.act("quote-invoice", wallet="vault", to=text)["code"] == "not-a-payer"
    monkeypatch.setattr("cluster.protocol.wallets.channel_shape.PHONE_ROLE", app.world.roster.nodes[1].role)
    quote = app.act("quote-invoice", wallet="vault", to=text)
    assert "error" in app.act("pay", spend=quote["spend"])
    paid = app.act("pay", spend=quote["spend"], proven=True)
    assert app.act("channel-payment", wallet="vault", **paid)["to"] == quote["to"]
    assert app.act("pay", spend=quote["spend"], proven=True)["code"] == "stale-draft"
    assert app.act("make-invoice", wallet="vault", holder="channels", amount="50 sat")["qr"]
    assert (
        app.act("cancel-invoice", wallet="vault", holder="channels", hash="ab" * 32)["code"]
        == "unknown-invoice"
    )
    with raises_code(assent.ClusterError, "not-a-payer"):
        counter(CancelInvoice("channels", "ab" * 32), "tess")

    def order(invoice):
        return PayQuoted("channels", counter(QuoteInvoice(invoice)).token, invoice, 5_000, "", None)

    sent, held_back = order(an_invoice()), order(an_invoice())
    payment = counter(sent).payment
    with raises_code(assent.ClusterError, "not-a-payer"):
        counter(held_back, "tess")
    counter.restart()
    assert counter(sent).payment.id == payment.id
    with pytest.raises(assent.ClusterError, match="has expired"):
        counter(held_back)
    monkeypatch.setattr("assent.phone.lightning.MAX_UNSIGNED_PER_HOUR", 2)
    with raises_code(assent.ClusterError, "too-many-payments"):
        counter(order(an_invoice()))
    counter.wallet_service.barred = lambda: {app.world.seats["node1"].identity.public}
    with raises_code(assent.ClusterError, "member-suspended"):
        counter(QuoteInvoice(text))
    counter.wallet_service.barred, counter.wallet_service.payers = frozenset, ["node0"]
    with raises_code(assent.ClusterError, "not-a-payer"):
        counter(QuoteInvoice(text))
    with lnurl_server(lambda msat: an_invoice()) as server:
        form = {"wallet": "vault", "to": server.address, "amount": "2100 sat"}
        assert (app.act("quote-invoice", **form)["code"], server.asked) == ("not-a-payer", [])
        counter.wallet_service.payers = None
        monkeypatch.setattr("assent.phone.lightning.MAX_UNSIGNED_PER_HOUR", 9)
        paid = app.act("pay", spend=app.act("quote-invoice", **form)["spend"], proven=True)
        assert app.act("channel-payment", wallet="vault", **paid)["address"] == server.address
        assert app.act("quote-invoice", **form)["earlier"]["id"] == paid["payment"]
    assert needs_owner(
        PaySource("channels", bytes(16), text, 0, "", None, QuoteSource(server.address, None, None))
    )


def test_a_device_does_not_believe_a_first_device_that_swaps_an_invoice(home):
    first, run = FirstDevice(), asyncio.run
    with raises_code(assent.Misbehaviour, "draft-mismatch"):
        run(first.acts.make("vault", "channels", "4999 sat", ""))
    quote = run(first.acts.quote("vault", an_invoice(), ""))
    with raises_code(assent.PeerError, "malformed-reply"):
        run(first.acts.pay(quote["spend"], first.ask))
    with raises_code(assent.PeerError, "malformed-reply"):
        run(first.acts.invoice("vault", "channels", quote["hash"]))
    first.invoice = replace(first.invoice, invoice=f"bitcoin:?lightning={first.invoice.invoice}")
    with raises_code(assent.PeerError, "malformed-reply"):
        run(first.acts.overview("vault", fresh=True))
    with raises_code(assent.PeerError, "invalid-draft"):
        read_draft(home.channel_wallet, write_order(PaymentOrder(an_invoice(), 0, 0, 0)), bytes(32))
