# tier: all
"""Nobody is handed an invoice whose payment would fail without a warning, and the owner learns of lost sales."""

import dataclasses

import pytest
from money.test_stuck_channels import gone, health, host_status
from money.test_unstored_receipts import serve
from msgspec.structs import replace
from worlds.channel_client import Purse, lay_down
from worlds.forwarding import send_terms
from worlds.paywall import paywall
from worlds.unstored import MSAT, ROUTE, pay, sign

from assent._client.channels.invoices.invoices import InvoiceWish, create_invoice, invoice_warnings
from assent._client.channels.news_line import news_line
from assent._client.channels.offer_replies import OfferDesk, _Wish
from assent._client.channels.sales import configured_sales
from assent._client.channels.status.health import health_of, without_host
from assent._client.channels.totals import totals_of
from assent._client.settings.service_config import service_file
from assent._device.channels.checks import channel_problems, only_from_host
from assent._device.monitoring.process_samples import channel_samples
from assent._device.problems import Reminder
from assent.phone.lightning import DeviceLightning
from assent.service import channels as service
from assent.service.channels import worker_for
from cluster.errors import PeerError, Refused
from cluster.features.channels.host.receiving import unstored
from cluster.features.channels.protocol.clients.ability import BRIEF_S, Limit
from cluster.features.channels.protocol.clients.payments import SignInvoices
from cluster.features.channels.protocol.clients.receivable import MAX_SALES
from cluster.io.storage.files import write_private
from cluster.protocol.requests.service.invoice_payloads import MakeInvoice

STOPPED, LOW = "channel-sales-stopped", "channel-sales-low"
TIPS = "/.well-known/lnurlp/tips?amount="


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    return Purse(lay_down(tmp_path, monkeypatch), tmp_path, monkeypatch, capsys)


def most_msat(cluster):
    return cluster.status().receivable.most_msat


def configure(purse, routes):
    write_private(service_file(purse.datadir), f"public: {{url: 'https://news.example', {routes}}}".encode())


def price(sats):
    return f"paywall: [{{path: /paid, price: {sats}sat}}]"


def about_sales(findings):
    return [(it.code, it.severity) for it in findings if it.code in (STOPPED, LOW)]


def on_web(purse):
    cluster, sales = purse.cluster, configured_sales(purse.datadir, "channels")
    return health_of(cluster.wallet, cluster.roster, cluster.status(), [5_000_000], sales)


def refusals(purse, msat):
    """Return the warning of a stored invoice, the phone's error and the tag of a public route's refusal."""
    with purse.opened() as opened:
        warnings = invoice_warnings(opened[1], create_invoice(*opened, InvoiceWish(msat))[0])
    code, stored = None, purse("invoice", "list")["invoices"]
    try:
        wish = MakeInvoice("channels", msat.to_bytes(16), msat, "")
        DeviceLightning(purse.datadir, purse.keys).answer("vault", wish)
    except Refused as error:
        code = error.code
        assert purse("invoice", "list")["invoices"] == stored
    [public] = sign(purse.cluster, msat=msat)
    tag = str(public).rpartition("(")[2][:-1] if isinstance(public, Refused) else None
    return warnings[0].code if warnings else None, code, tag


def test_every_way_to_make_an_invoice_has_the_same_limits(purse):
    cluster = purse.cluster
    send_terms(cluster, min_msat=5_000, max_msat=9_000_000)
    cluster.wait(lambda: most_msat(cluster) == 144_000_000)  # in 16 parts
    assert refusals(purse, 5_000) == refusals(purse, 144_000_000) == (None, None, None)
    assert refusals(purse, 144_000_001) == ("too-little-capacity", "amount-too-large", "payment-no-capacity")
    assert refusals(purse, 4_999) == ("below-minimum", "amount-too-small", "receive-below-minimum")
    gone(cluster)
    assert refusals(purse, MSAT) == ("too-little-capacity", "cannot-receive", "receive-nothing")


def test_a_payer_is_told_to_try_another_amount_only_if_that_can_help(purse, monkeypatch):
    cluster = purse.cluster
    send_terms(cluster, min_msat=200_000, max_msat=10_000_000)
    cluster.wait(lambda: most_msat(cluster) == 160_000_000)
    large, small = (sign(cluster, msat=msat)[0] for msat in (500_000_000, 100_000))
    gone(cluster)
    [away] = sign(cluster, msat=500_000_000)
    monkeypatch.undo()  # the listener's thread must not run the cluster
    with paywall() as wall:
        for wall.error, msat, expected in (
            (large, 500_000_000, (400, "amount-too-large")),
            (small, 100_000, (400, "amount-too-small")),
            (large, 21_000, (503, "service-busy")),
            (away, 500_000_000, (503, "service-busy")),
        ):
            answer = wall.request("GET", f"{TIPS}{msat}")
            assert (answer.status, answer["code"]) == expected
            assert not any(map(str.isdigit, answer["reason"]))
        wall.error = large
        assert wall.check().status == 503


def test_an_address_offers_the_rounded_room_and_tells_no_more_by_its_refusals():
    with paywall() as wall:
        terms = wall.request("GET", TIPS.partition("?")[0])
        for wall.room, msat in (
            (10**15, terms["maxSendable"]),
            (0, terms["minSendable"]),
            (2_999_999, 2_000_000),
            (91_234_567, 50_000_000),
        ):
            assert wall.request("GET", TIPS.partition("?")[0])["maxSendable"] == msat
        assert wall.request("GET", f"{TIPS}50000001")["code"] == "amount-too-large" and not wall.wishes
        assert wall.request("GET", f"{TIPS}50000000").status == 200


def test_the_service_keeps_the_room_and_looks_again_after_a_refusal(purse):
    desk, cluster = OfferDesk(purse.datadir), purse.cluster
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        worker = worker_for(client, wallet, line, desk)

        def serve_until(is_done):
            end_ms = cluster.now.monotonic_ms + 5_000  # the usual round takes 20 s
            while not is_done():
                assert cluster.now.monotonic_ms < end_ms
                worker.step()
                cluster.run(ms=100)

        serve_until(lambda: desk.room_msat)
        assert desk.room_msat == most_msat(cluster)
        gone(cluster)
        sign(cluster, ask=lambda asks: desk._wishes.add(_Wish(asks)) or cluster.ask_news(asks))
        serve_until(lambda: desk.room_msat == 0)


def test_the_web_server_is_warned_before_its_price_cannot_be_received(purse):
    cluster, sats = purse.cluster, most_msat(purse.cluster) // 1_000
    configure(purse, price(sats // 20))
    assert about_sales(on_web(purse).findings) == []
    configure(purse, price(sats // 2 + 1))
    assert about_sales(on_web(purse).findings) == [(LOW, "warning")]
    pay(cluster, *sign(cluster, msat=1_000 * (sats // 2 + 1), route="l402:/paid"))
    cluster.wait(lambda: cluster.peer.is_quiet)
    figures = on_web(purse)
    [problem] = [it for it in channel_problems([figures]) if it.code == STOPPED]
    assert not isinstance(problem, Reminder) and str(problem).count("l402:/paid") == 1
    assert ("channels", STOPPED, "warning") in [sample.labels for sample in channel_samples(figures)]
    configure(purse, f"wallet: another, {price(sats)}")
    assert configured_sales(purse.datadir, "channels") == ()


def test_status_and_the_service_judge_the_settings_before_any_buyer_has_come(purse, monkeypatch):
    configure(purse, price(100_000_000))
    [shown] = purse("status")["channels"]
    assert STOPPED in [finding["code"] for finding in shown["findings"]]
    checked = []
    monkeypatch.setattr(service, "ChannelsChecked", checked.append)
    serve(purse, 2_000)
    assert about_sales(checked[-1].findings) == [(STOPPED, "warning")]
    away = without_host(purse.cluster.wallet, None, configured_sales(purse.datadir, "channels"))
    assert about_sales(away.findings) == [(STOPPED, "warning")]


def test_an_absent_peer_stops_sales_at_once_and_alerts_only_if_that_lasts(purse):
    configure(purse, "addresses: [{name: tips}]")
    assert about_sales(on_web(purse).findings) == []
    gone(purse.cluster)
    figures = on_web(purse)
    assert (about_sales(figures.recent), about_sales(figures.findings)) == ([(STOPPED, "warning")], [])
    purse.cluster.run(ms=1_000 * (BRIEF_S + 2))
    assert about_sales(on_web(purse).findings) == [(STOPPED, "warning")]


def test_a_channel_into_which_the_peer_forwards_nothing_is_a_warning(purse):
    configure(purse, price(500))
    send_terms(purse.cluster, flags=2)
    purse.cluster.wait(lambda: not purse.cluster.status().receivable.routed_msat)
    assert about_sales(on_web(purse).findings) == [(LOW, "warning")]


def test_the_owner_and_the_host_learn_of_a_price_that_only_the_web_server_knows(purse, monkeypatch):
    cluster = purse.cluster
    assert about_sales(health(cluster).findings) == []
    sign(cluster, msat=most_msat(cluster) + 1, route="l402:/\x1b[2J")
    [hosted] = host_status(cluster).channels
    for figures in (health(cluster), only_from_host(hosted)):
        assert about_sales(figures.findings) == [(STOPPED, "warning")]
        assert all(finding.text.isprintable() for finding in figures.findings)
    monkeypatch.setattr(unstored, "REMEMBERED_MS", 1_000)
    cluster.run(ms=1_000)
    assert about_sales(health(cluster).findings) == []


def test_a_stranger_who_offers_a_large_tip_raises_no_alert(purse):
    sign(purse.cluster, msat=10**12, route="address:tips")
    assert about_sales(health(purse.cluster).findings) == []


@pytest.mark.parametrize("msat", [1_000, 150_000, 10**12])
def test_a_strangers_tip_that_the_peer_would_not_forward_raises_no_alert(purse, msat):
    cluster = purse.cluster
    send_terms(cluster, min_msat=200_000)
    cluster.wait(lambda: cluster.status().receivable.ranges_msat[0][0] == 200_000)
    assert isinstance(sign(cluster, msat=msat, route="address:tips")[0], Refused)
    [hosted] = host_status(cluster).channels
    for figures in (health(cluster), only_from_host(hosted)):
        assert about_sales(figures.findings) == []
    gone(cluster)
    assert about_sales(health(cluster).recent) == [(STOPPED, "warning")]


def test_sales_stop_while_disks_are_full_and_then_go_on(purse):
    cluster = purse.cluster
    members = cluster.hosted().parts.members
    for low_on_disk, is_refused in (([], False), ([2], True), ([], False)):
        members.low_on_disk = low_on_disk.copy
        cluster.run(ms=2_000)
        assert isinstance(sign(cluster)[0], Refused) == is_refused


def test_a_peers_largest_htlc_is_not_all_that_it_can_send(purse):
    cluster = purse.cluster
    room_msat = most_msat(cluster)
    configure(purse, price(10_000))
    send_terms(cluster, max_msat=10_000_000)
    cluster.wait(lambda: most_msat(cluster) < room_msat)
    assert cluster.status().receivable.inbound_msat == room_msat
    assert about_sales(on_web(purse).findings) == []
    assert not purse("channel", "list", "--passphrase-file", "pass")["warnings"]
    assert "limits on HTLCs" in str(sign(cluster, msat=room_msat)[0])


def test_a_price_above_the_largest_htlc_is_paid_in_parts(purse):
    cluster = purse.cluster
    room_msat = most_msat(cluster)
    send_terms(cluster, max_msat=10_000_000)
    cluster.wait(lambda: most_msat(cluster) < room_msat)
    [invoice] = sign(cluster, msat=160_000_000)
    assert isinstance(pay(cluster, invoice, *[10_000_000] * 16), bytes)


def test_a_peer_whose_largest_htlc_is_below_its_smallest_can_send_nothing(purse):
    send_terms(purse.cluster, min_msat=5_000, max_msat=4_999)
    purse.cluster.wait(lambda: not most_msat(purse.cluster))
    assert refusals(purse, 5_000) == ("too-little-capacity", "cannot-receive", "receive-nothing")


def test_a_burst_of_sales_refuses_no_other_buyer(purse):
    cluster = purse.cluster
    invoices, was_busy = sign(cluster, 30), False
    for each in invoices:
        cluster.peer.pay(each.text, cluster.blocks.tip + 147, sign=each is invoices[-1])
    for _ in range(10):
        assert not isinstance(sign(cluster)[0], Refused)
        [ability] = cluster.hosted().money.hints.abilities().values()
        was_busy |= Limit.BUSY in [each.code for each in ability.hindrances]
    assert was_busy


def test_a_channel_without_a_free_slot_for_the_peer_stops_no_invoice_and_is_no_finding(purse):
    cluster = purse.cluster
    configure(purse, price(500))
    invoices = sign(cluster, 30)
    for each in invoices:  # the host holds each of these incomplete payments
        cluster.peer.pay(each.text, cluster.blocks.tip + 147, MSAT - 1, sign=each is invoices[-1])
    cluster.wait(lambda: [each.code for each in totals_of(cluster.status(), 3).warnings] == ["busy"])
    assert refusals(purse, MSAT) == (None, None, None)
    figures = on_web(purse)
    assert about_sales((*figures.findings, *figures.recent)) == []


def test_a_client_that_invents_routes_and_amounts_leaves_the_status_readable(purse):
    for number in range(MAX_SALES + 1):
        sign(purse.cluster, route=f"{ROUTE}{number}")
    [asked] = sign(purse.cluster, ask=lambda asks: purse.cluster.ask_news(with_largest_amount(asks)))
    assert isinstance(asked, Refused) and len(purse.cluster.status().sales) == MAX_SALES


def with_largest_amount(asks):
    [asked] = asks.invoices
    return replace(asks, invoices=(replace(asked, metadata=b"\xff" * len(asked.metadata)),))


def test_a_host_that_ignores_a_request_for_invoices_is_reported_at_once(purse):
    desk, events = OfferDesk(purse.datadir), []
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        worker = worker_for(dataclasses.replace(client, progress=events.append), wallet, line, desk)
        with pytest.raises(PeerError):
            desk.ask(SignInvoices(()), 0)
        worker.step()
    assert [event.health.has_host for event in events] == [False]
