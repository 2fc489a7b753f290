"""What is announced as receivable is what the host accepts, and whatever stops a sale is named."""

from collections import Counter
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.forwarding import send_terms
from worlds.seller import LARGE_MSAT, RESERVE_SATS, SMALL_MSAT, STOPPED, Seller
from worlds.unstored import FAILED, ROUTE

from assent._client.channels.status.health import health_of, receiver_health
from assent._client.channels.totals import totals_of
from assent._device.monitoring import checks
from assent._device.monitoring.checks import ReasonCode, _service_faults
from assent._device.monitoring.readings import Reading, Role
from assent.events import ignore
from assent.service.events import ChannelsChecked
from assent.service.status import StatusBoard
from cluster.errors import Refused
from cluster.features.channels.host.receiving import invoices, means, receiving
from cluster.features.channels.host.receiving.hints import TERMS_WAIT_MS
from cluster.features.channels.host.status import accounts
from cluster.features.channels.protocol.clients.payments import AddInvoices
from cluster.features.channels.protocol.clients.receivable import Sale
from lightning.invoices import read_payable
from lightning.onion.codes import Code
from lightning.values import MAX_HTLCS
from lightning.wire.features import MESSAGES_ALONG_CHANNELS

PRICE = [Sale(ROUTE, SMALL_MSAT, SMALL_MSAT)]


def is_paid(result):
    return isinstance(result, bytes)


def on_web(shop):
    return receiver_health(shop.wallet, shop.status(), PRICE)


def faults(health, *, is_receiver=True):
    board = StatusBoard(ignore)
    board.report(ChannelsChecked(health, is_receiver))
    return list(_service_faults(board.status((), has_coordinator=True), "regtest"))


def findings(shop):
    return {it.code: it for it in health_of(shop.wallet, shop.roster, shop.status(), None).findings}


def test_a_peers_forced_close_binds_the_coins_only_until_it_has_six_confirmations():
    shop = Seller(coin_sats=RESERVE_SATS + 50_000)
    old, new = shop.add_channel(), shop.add_channel(900_000)
    earlier = shop.offer()
    shop.leave_unsettled(old)
    shop.close_by_peer(old)
    assert isinstance(shop.offer(), Refused) and len(shop.about_sales()) == 2
    assert findings(shop)["channel-exit-coins"].severity == "warning"
    assert shop.buy(earlier, new) == FAILED and "unsettled payment" in shop.failures_told()[0]
    assert is_paid(shop.buy(shop.offer(SMALL_MSAT)))
    shop.mine(5)
    shop.run(ms=1_000)
    assert shop.hosted().parts.records.state.accepted
    assert is_paid(shop.buy(shop.offer())) and not shop.about_sales()


def test_our_own_commitment_binds_the_coins_until_its_htlc_is_claimed_six_blocks_deep():
    shop = Seller(coin_sats=RESERVE_SATS + 50_000)
    old, _ = shop.add_channel(), shop.add_channel(900_000)
    shop.leave_unsettled(old, 100_000_000)
    shop.channel_id = shop.ids[old]
    shop.close(force=True)
    shop.wait(lambda: shop.blocks.mempool)
    shop.mine(6)  # without the claim, which is signed only now
    shop.wait(lambda: shop.blocks.mempool)
    assert isinstance(shop.offer(), Refused)
    shop.mine(5)
    shop.run(ms=1_000)
    assert isinstance(shop.offer(), Refused)
    shop.mine()
    shop.run(ms=1_000)
    assert is_paid(shop.buy(shop.offer()))


def test_a_closed_channels_payment_leaves_the_coins_to_a_funding_after_six_confirmations():
    shop = Seller()
    old = shop.add_channel()
    shop.leave_unsettled(old)
    shop.close_by_peer(old)
    gate = shop.member("node1").judging.gate
    assert gate._htlcs([], (), is_funding=True) == (MAX_HTLCS, 0)
    shop.mine(5)
    shop.run(ms=1_000)
    assert shop.member("node1").membership.being_paid and gate._htlcs([], (), is_funding=True) == (0, 0)


def test_a_peer_that_stays_connected_but_does_not_settle_stops_large_sales_in_other_channels(monkeypatch):
    shop = Seller(coin_sats=RESERVE_SATS + 50_000)
    monkeypatch.setattr(accounts, "UNANSWERED_MS", means.SLOW_PEER_MS)
    small = shop.add_channel(900_000)
    shop.leave_unsettled(small)
    shop.add_channel()
    shop.run(ms=means.SLOW_PEER_MS + 1_000)
    assert isinstance(shop.offer(), Refused)
    assert ["unsettled payment" in each.text for each in shop.about_sales()] == [True, True]


def test_a_payment_waits_for_the_coins_of_a_channel_that_settles_late():
    shop = Seller(coin_sats=RESERVE_SATS + 50_000)
    slow, other = shop.add_channel(), shop.add_channel(900_000)
    invoice, late = shop.offer(), []

    def fall_behind(fulfil):
        del slow._on_UpdateFulfillHtlc
        late.append(fulfil)
        slow.receive = late.append

    slow._on_UpdateFulfillHtlc = fall_behind
    shop.start_paying(shop.offer(), slow)
    shop.wait(lambda: late)
    shop.run(ms=means.SLOW_PEER_MS + 1_000)
    result = shop.start_paying(invoice, other)
    shop.run(ms=1_000)
    assert result() is None and findings(shop)["channel-exit-coins"].severity == "warning"
    del slow.receive
    for message in late:
        slow.receive(message)
    shop.wait(lambda: is_paid(result()), ms=5_000)


def test_members_without_a_view_stop_sales_at_once_and_everybody_says_why():
    shop = Seller()
    shop.add_channel()
    earlier = shop.offer(SMALL_MSAT)
    shop.lose_backends("node1", "node2")
    shop.run(ms=15_000)
    assert isinstance(shop.offer(SMALL_MSAT), Refused)
    assert shop.buy(earlier, ms=1_000) == FAILED
    assert all("node1, node2" in text for text in (on_web(shop).findings[0].do, *shop.failures_told()))
    assert faults(on_web(shop)) == [ReasonCode.SALES_STOPPED] and STOPPED in findings(shop)
    totals = totals_of(shop.status(), shop.group.w)
    assert (totals.receivable_msat, [each.code for each in totals.warnings]) == (0, ["no-view"])
    assert shop.ask_news(AddInvoices((shop.new_invoice(SMALL_MSAT),))).may_fail
    shop.regain_backends()
    assert is_paid(shop.buy(earlier)) and not faults(on_web(shop))


def test_a_payment_waits_for_members_that_have_only_just_lost_their_view():
    shop = Seller()
    shop.add_channel()
    invoice = shop.offer()
    shop.lose_backends(*shop.node_names)
    result = shop.start_paying(invoice)
    shop.run(ms=1_000)
    shop.regain_backends()
    shop.wait(lambda: is_paid(result()), ms=3_000)


def test_a_member_that_stopped_a_moment_ago_is_missed_before_an_invoice_is_signed():
    shop = Seller()
    shop.add_channel()
    shop.stop("node2")
    shop.run(ms=1_100)
    assert isinstance(shop.offer(), Refused) and "node2" in shop.about_sales()[0].do


def test_only_a_receivers_health_fails_without_the_peer():
    shop = Seller()
    shop.add_channel()
    shop.is_peer_up = False
    shop.cut()
    assert faults(on_web(shop)) == [ReasonCode.SALES_STOPPED]
    assert not faults(on_web(shop), is_receiver=False)


def test_holds_that_end_in_failure_are_told_once(monkeypatch):
    monkeypatch.setattr(receiving, "PARTS_WAIT_MS", 2_000)
    shop = Seller()
    side = shop.add_channel()
    for _ in range(2):
        result = shop.start_paying(shop.offer(), side, LARGE_MSAT // 2)
        shop.wait(lambda result=result: result() == Code.MPP_TIMEOUT)
    assert len(shop.failures_told()) == 1


def test_no_stranger_or_app_gets_an_invoice_before_the_peer_has_sent_its_terms():
    shop = Seller()
    shop.add_channel(sends_terms=False)

    def for_app():
        new = shop.new_invoice(LARGE_MSAT)
        return shop.ask_news(AddInvoices((new,), (new.lock.payment_hash,))).invoices[0]

    assert for_app().refused.tag == "receive-nothing" and isinstance(shop.offer(), Refused)
    assert not shop.status().receivable.most_msat and len(shop.about_sales()) == 2
    send_terms(shop)
    assert for_app().invoice and not shop.about_sales()


def with_new_channel_of_another_program():
    shop = Seller()
    shop.peer.sides[0].features |= {MESSAGES_ALONG_CHANNELS + 1}
    shop.add_channel(sends_terms=False)
    return shop


def test_an_early_invoice_waits_for_the_peers_terms():
    shop = with_new_channel_of_another_program()
    run = shop.run

    def send_terms_late(*_, **__):
        del shop.run
        run(ms=2_000)
        send_terms(shop)

    shop.run = send_terms_late
    assert read_payable(shop.invoice(LARGE_MSAT).invoice, shop.network).hints


def test_invoices_wait_only_once_for_terms_that_never_come():
    shop, waits_ms = with_new_channel_of_another_program(), []
    for _ in range(2):
        start_ms = shop.now.monotonic_ms
        invoice = shop.invoice(LARGE_MSAT)
        waits_ms.append(shop.now.monotonic_ms - start_ms)
    assert waits_ms[1] < 1_000 < TERMS_WAIT_MS <= waits_ms[0] < TERMS_WAIT_MS + 1_000
    assert is_paid(shop.be_paid(invoice)[0])


def test_a_flood_of_page_views_calls_each_member_once_a_second_and_none_waits_for_one_that_is_off():
    shop = Seller(3, 4)
    shop.add_channel()
    shop.stop("node3")
    members, called = shop.hosted().parts.members, []
    call, first_ms = members.call, shop.now.monotonic_ms
    members.call = lambda: called.extend(due := call()) or due
    for _ in range(12):
        shop.run(ms=250)
        start_ms = shop.now.monotonic_ms
        assert not isinstance(shop.offer(), Refused) and shop.now.monotonic_ms - start_ms < 500
    assert 0 < max(Counter(called).values()) <= 1 + (shop.now.monotonic_ms - first_ms) // 1_000


def test_the_advice_is_to_accept_a_channel_and_then_to_renew_it(monkeypatch):
    monkeypatch.setattr(invoices, "_HOUR_MS", 1_000)
    shop = Seller()
    assert "`assent channel accept`" in on_web(shop).findings[0].do
    shop.add_channel()
    assert is_paid(shop.buy(shop.offer(200_000_000))) and not on_web(shop).findings
    assert is_paid(shop.buy(shop.offer(200_000_000)))
    shop.run(ms=2_000)
    shop.restart(HOST)
    shop.wait(lambda: shop.status().receivable.most_msat)
    [week] = on_web(shop).findings
    assert (week.code, week.severity) == ("channel-sales-low", "warning")
    assert "a week" in week.text and "too small" not in week.text
    short_id = shop.channel_id.hex()[:12]
    assert f"`assent channel renew {short_id}`" in week.do and f"collect --renew {short_id}`" in week.do


def test_an_empty_channel_that_is_too_small_gets_a_size():
    shop = Seller()
    shop.add_channel(200_000)
    status = shop.status()
    busy = replace(status, receivable=replace(status.receivable, week_msat=385_600_000))
    for shown, msat, size in ((busy, 1_000, "800_000"), (status, 300_000_000, "12_000_000")):
        [finding] = receiver_health(shop.wallet, shown, [Sale(ROUTE, msat, msat)]).findings
        assert "too small" in finding.text and finding.do.startswith("on an owner's client")
        assert f"`assent channel renew {shop.channel_id.hex()[:12]} {size}sat`" in finding.do


def test_an_absent_peer_gets_its_advice_once_and_an_owners_health_names_it(monkeypatch):
    shop = Seller()
    shop.add_channel()
    shop.hosted().parts.channels[shop.channel_id].amend(address="127.0.0.1:9735")
    shop.is_peer_up = False
    shop.cut()
    shop.wait(lambda: "cannot reach" in shop.status().receivable.why)
    board = StatusBoard(ignore)
    board.report(ChannelsChecked(health_of(shop.wallet, shop.roster, shop.status(), None, PRICE), False))
    datadir, status = SimpleNamespace(network="regtest"), board.status((), has_coordinator=True)
    monkeypatch.setattr(
        checks, "read_parties", lambda *_, **__: [Reading(datadir, Role.SERVICE, "", status=status)]
    )
    health = checks.health([], with_names=True)
    [line] = health.stopped_sales
    assert health.ok and "nobody can pay" in line and line.count("assent channel address") == 1
    assert checks.health([]) == checks.Health(True, ())


def test_only_a_node_is_told_to_test_the_nodes_backend():
    texts = (checks.reason_text(ReasonCode.BACKEND_UNREACHABLE, role) for role in (Role.NODE, Role.SERVICE))
    assert ["--node" in text for text in texts] == [True, False]


@pytest.mark.parametrize(("msat", "is_low"), [(700_000_000, False), (800_000_000, True)])
def test_less_than_a_fifth_of_the_channel_is_a_warning_even_without_recent_sales(msat, is_low):
    shop = Seller()
    shop.add_channel()
    assert is_paid(shop.be_paid(shop.invoice(msat))[0])
    assert [it.code for it in on_web(shop).findings] == ["channel-sales-low"] * is_low
