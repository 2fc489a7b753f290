"""Other people's clients reach a 2-of-3 with the ready policies through Caddy: us - hub (lnd) - shop (lnd) - LDK."""

import os
import time
from base64 import b64decode
from contextlib import ExitStack
from functools import partial
from hashlib import sha256

import pytest
from worlds import ldk_network, lightning_apps
from worlds.channel_cluster import channel_cluster
from worlds.lightning_apps import running_app, running_reader
from worlds.lnd import LndError, until
from worlds.publisher import ARTICLE, SCOOP, WELCOME, hash_of, publisher

from assent.demo.local_cluster import COORDINATOR
from cluster.admin.control.pending import RequestShown

MISSING = ldk_network.missing() or lightning_apps.missing()
pytestmark = [pytest.mark.ordered, pytest.mark.lnd, pytest.mark.skipif(bool(MISSING), reason=MISSING)]

PAGE, ADDRESS = "/paid/", "/.well-known/lnurlp/tips"
ROUTES = {
    "paywall": [{"path": "/paid", "price": "100sat"}, {"path": "/paid/gold", "price": "900sat"}],
    "addresses": [{"name": "tips", "description": 'Tips for "Café" ☕'}],
    "invoices_per_second": 1_000,
}
PENDING, FAILED = ["pending"], ["failed"]
ASKED_SATS = 50_001
"""The ready policy pays less than this without asking."""


@pytest.fixture(scope="module")
def net(btcd, tmp_path_factory):
    with ldk_network.ldk_network(tmp_path_factory.mktemp("network"), btcd) as network:
        network.add_ldk(is_announced=False)
        yield network


@pytest.fixture(scope="module")
def us(btcd, net, tmp_path_factory):
    new = tmp_path_factory.mktemp
    with channel_cluster(new("cluster"), btcd) as world, publisher(new("site"), world) as made:
        world.run("deal", "--bits", "10").need()
        net.join(world)
        made.configure(**ROUTES)
        made.start_service()
        yield made


@pytest.fixture(scope="module")
def reader(us, net, tmp_path_factory):
    with running_reader(tmp_path_factory.mktemp("reader"), us.port, net.shop) as app:
        yield app


@pytest.fixture(scope="module")
def bought(us, reader):
    """The header with the pass that l402-requests has bought."""
    status, text, header = reader("get", us.url + PAGE)
    assert (status, text) == (200, ARTICLE)
    return header


@pytest.fixture
def connect(us, tmp_path):
    """Start an app with a new connection."""

    def start(name):
        terms = "--scope", "read,receive,pay", "--daily", "60000sat", "--max-fee", "10sat"
        link = us.run("token", "create", f"{name}-{os.urandom(3).hex()}", "--nwc", *terms)["link"]
        app = stack.enter_context(running_app(tmp_path, name, [us.port], link))
        assert app("balance") > 0
        return app

    with ExitStack() as stack:
        yield start


def hash_in(header):
    return sha256(bytes.fromhex(header[-64:])).hexdigest()


def settled(net, bill):
    """Return what an app must report once it has paid a bill of the shop, with the hub's fee."""
    known = net.shop.lookup(bill)
    assert (known["state"], known["amt_paid_msat"]) == ("SETTLED", known["value_msat"])
    return ["settled", b64decode(known["r_preimage"]).hex(), 1_000 + int(known["value"]) // 1_000]


def questions(us, name):
    return [each.id for each in us.cluster.node(name).pending() if isinstance(each, RequestShown)]


def ending(app, bill):
    """Return an app's first report of a payment that is not `pending`."""
    return until("it has ended", lambda: (state := app("lookup", hash_of(bill))) != PENDING and state)


def test_l402_requests_buys_a_page(us, bought):
    refused = us.get(PAGE)
    assert (refused.status, us.get("/").body.decode()) == (402, WELCOME)
    assert "no-store" in refused.headers["cache-control"]
    us.check_booked(hash_in(bought), 100_000, "l402:/paid")


def test_pymacaroons_reads_our_macaroon_and_what_it_writes_is_admitted(us, reader, bought):
    macaroon, preimage = bought.split()[1].split(":")
    identifier, caveats, written = reader("macaroon", macaroon)
    assert identifier.startswith(f"0000{hash_in(bought)}") and "path=/paid" in caveats
    assert us.get(PAGE, authorization=f"L402 {written}:{preimage}").status == 200
    for caveat, status in (("holder=" + "x" * 200, 200), (f"path={PAGE}", 200), ("valid_until=1", 402)):
        narrowed = reader("macaroon", macaroon, caveat)[2]
        assert us.get(PAGE, authorization=f"L402 {narrowed}:{preimage}").status == status


@pytest.mark.parametrize(
    "path",
    [
        "/paid/gold/scoop.html",
        "/paid/x/../gold/scoop.html",
        "/paid/x/%2e%2e/gold/scoop.html",
        "/paid/./gold/scoop.html",
        "/paid//gold/scoop.html",
        "/paid/gold%2fscoop.html",
        "/paid/%67old/scoop.html",
        "/PAID/gold/scoop.html",
        "//paid/gold/scoop.html",
        "/../paid/gold/scoop.html",
        "/nwc/../paid/gold/scoop.html",
    ],
)
def test_no_spelling_of_a_path_gets_a_page_that_was_not_paid(us, bought, path):
    for headers in ({}, {"authorization": bought}, {"authorization": bought, "x-forwarded-uri": PAGE}):
        reply = us.get(path, **headers)
        assert reply.status in (400, 402, 403, 404) and SCOOP.encode() not in reply.body


def test_ldk_pays_for_the_dearer_page(us, net):
    challenge = us.get(path := "/paid/gold/scoop.html")
    net.payees[0]("pay", invoice=challenge["invoice"])
    us.check_booked(hash_of(challenge["invoice"]), 900_000, "l402:/paid/gold")
    header = f"L402 {challenge['macaroon']}:{us.receipts()[-1]['preimage']}"
    assert us.get(path, authorization=header).body.decode() == SCOOP


def test_the_lnurl_package_pays_our_address(us, net, tmp_path):
    with running_app(tmp_path, "lnurl", [us.port]) as payer:
        invoice, metadata_hash = payer("invoice", us.url + ADDRESS, 6_000_001)
    assert net.shop.decode(invoice)["description_hash"] == metadata_hash
    net.shop.send(invoice, fee_limit_sat=10)
    with pytest.raises(LndError, match="INCORRECT_PAYMENT_DETAILS"):
        net.hub.send(invoice)
    us.check_booked(hash_of(invoice), 6_000_001, "address:tips")


def test_an_unstored_invoice_is_paid_in_parts(us, net):
    invoice = us.get(f"{ADDRESS}?amount=30000000")["pr"]
    assert len(net.shop.send(invoice, fee_limit_sat=10, max_shard_size_msat=10_000_000)["htlcs"]) == 3
    us.check_booked(hash_of(invoice), 30_000_000, "address:tips")


def test_what_is_paid_while_the_service_is_down_is_booked_afterwards(us, net):
    challenge, before = us.get(PAGE), us.receipts()
    us.kill_service()
    header = f"L402 {challenge['macaroon']}:{net.hub.pay(challenge['invoice']).hex()}"
    assert us.get(PAGE, authorization=header).status == 502
    us.start_service()
    assert us.get(PAGE, authorization=header).body.decode() == ARTICLE
    us.check_booked(hash_in(header), 100_000, "l402:/paid")
    assert us.receipts()[:-1] == before


def test_a_pass_works_with_all_members_and_the_host_stopped(us, net, reader, bought):
    parties, earlier = (COORDINATOR, *us.cluster.nodes), us.get(PAGE)["invoice"]
    net.rest()
    us.cluster.stop(*parties)
    try:
        assert reader("get", us.url + PAGE) == [200, ARTICLE, bought]
        assert us.get(PAGE).status == 503
    finally:
        us.cluster.start(*parties)
        us.world.returns_to(net.hub, *us.world.listing()["channels"])
    us.world.until("passes are sold again", lambda: us.get(PAGE).status == 402)
    net.hub.pay(earlier)
    us.check_booked(hash_of(earlier), 100_000, "l402:/paid")


@pytest.mark.parametrize("name", ["lnbits", "alby", "rust-nostr"])
def test_an_app_creates_an_invoice_sees_it_paid_lists_it_and_pays(us, net, connect, name):
    app = connect(name)
    ours = hash_of(invoice := app("invoice", 4_000, note := "thé <b>☕</b>"))
    assert (app("lookup", ours), app("list")) == (PENDING, [])
    preimage = net.shop.send(invoice, fee_limit_sat=10)["payment_preimage"]
    if name != "rust-nostr":  # its Python binding has no notifications
        assert us.world.until("the app is notified", lambda: app("notified")) == [ours]
    us.check_booked(ours, 4_000_000, note)
    assert (app("lookup", ours), app("list")) == (["settled", preimage, 0], [ours])

    bill = net.shop.invoice(3_000)
    assert app("pay", bill) != FAILED
    assert ending(app, bill) == app("pay", bill) == settled(net, bill)
    assert app("list") == [hash_of(bill), ours]


def test_lnbits_gets_an_invoice_with_the_hash_of_a_description(net, connect):
    invoice = connect("lnbits")("invoice", 1_000, text := "metadata " * 200, True)
    assert net.hub.decode(invoice)["description_hash"] == sha256(text.encode()).hexdigest()


@pytest.mark.parametrize("name", ["lnbits", "alby"])
def test_an_app_learns_of_a_payment_that_cannot_succeed(us, net, connect, name):
    app = connect(name)
    assert app("pay", net.shop.invoice(60_000)) == FAILED  # with its fee cap, this is over the daily sum
    net.shop.cancel(cancelled := net.shop.invoice(3_000))
    assert app("pay", cancelled) in (PENDING, FAILED) and ending(app, cancelled) == FAILED

    app.begin("pay", refused := net.shop.invoice(ASKED_SATS))
    us.cluster.node("home").refuse(*us.world.until("the owner is asked", lambda: questions(us, "home")))
    assert app.finish() in (PENDING, FAILED) and ending(app, refused) == FAILED
    us.world.until("nobody is asked", lambda: not any(questions(us, node) for node in us.cluster.nodes))


def test_a_payment_that_waits_for_a_person_or_outlives_its_invoice_is_never_reported_as_failed(
    us, net, connect
):
    """The four payments run at once, since Alby's SDK waits a minute for each reply."""
    apps, preimages = [connect(name) for name in ("lnbits", "alby") * 2], [os.urandom(32), os.urandom(32)]
    held = [
        net.shop("POST", "/v2/invoices/hodl", value=3_000, hash=sha256(each).digest(), expiry=60)[
            "payment_request"
        ]
        for each in preimages
    ]
    expired_s = time.time() + 61
    payments = list(
        zip(apps, [*held, net.shop.invoice(ASKED_SATS), net.shop.invoice(ASKED_SATS)], strict=True)
    )

    def reports():
        return [until("it is connected", partial(app, "lookup", hash_of(bill))) for app, bill in payments]

    for app, bill in payments:
        app.begin("pay", bill)
    us.world.until(
        "the shop holds both", lambda: all(net.shop.lookup(it)["state"] == "ACCEPTED" for it in held)
    )
    assert [app.finish() for app in apps] == [PENDING] * 4
    until("the held invoices have expired", lambda: time.time() > expired_s)
    assert reports() == [PENDING] * 4
    us.kill_service()
    us.start_service()
    assert reports() == [PENDING] * 4

    for app, bill in payments:  # a new payment would now be refused, for its expiry or the daily sum
        app.begin("pay", bill)
    for name in us.cluster.nodes:
        first, second = questions(us, name)
        us.cluster.approve(name, first)
        us.cluster.approve(name, second)
    for preimage in preimages:
        net.shop.settle(preimage)
    for app, bill in payments:
        assert app.finish() != FAILED
        assert ending(app, bill) == app("pay", bill) == settled(net, bill)


def test_the_books_end_with_the_balance_that_lnd_sees(us, net):
    net.rest()
    [channel] = us.world.listing()["channels"]
    theirs = net.hub.channel(channel["funding_txid"])
    us.world.reaches(channel, phase="open", ours_sats=int(theirs["remote_balance"]))
    rows = us.rows()
    assert int(rows[-1]["channel_balance_msat"]) // 1000 == int(theirs["remote_balance"])
    assert {row["kind"] for row in rows} <= {"deposit", "push", "received", "invoice"}
    assert "Traceback" not in "".join(log.read_text() for log in us.cluster.root.glob("*.log"))
