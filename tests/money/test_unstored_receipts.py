# tier: all
"""Each paid unstored invoice is booked once, whatever stops or is lost."""

import asyncio
import csv
import io
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from money.test_changing_the_host import purse  # noqa: F401
from money.test_channel_money import CHANNELS, books, events
from worlds.channel_changes import Changing
from worlds.channel_client import Purse
from worlds.channel_members import HOST, OTHER
from worlds.deleted_history import DAY_MS, delete_history
from worlds.homely import PASS
from worlds.two_clients import exported, of_kind
from worlds.unstored import FAILED, MSAT, ROUTE, pay, sell, sign

from assent._client.channels.invoices.receipts import ReceiptWatch
from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.channels.news_line import news_line
from assent._client.channels.offer_replies import OfferDesk
from assent.http import unstored_intake
from assent.service.channels import ChannelWorker
from cluster.errors import AlreadyPaid, UsageError
from cluster.features.channels.protocol.clients.payments import AskReceipts, ConfirmBooked
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.protocol.records.table import read
from lightning.invoices import read_payable

# ruff: noqa: F811 -- fixtures


def serve(purse, ms=8_000):
    end_ms = purse.cluster.now.monotonic_ms + ms
    purse.serve(lambda wallet: purse.cluster.now.monotonic_ms >= end_ms)


def booked(purse):
    """Return the hashes of the client's own receipts, after checking that each has one event and one record."""
    hashes = [row["id"] for row in books(purse)]
    assert sorted(event.invoice.payment_hash for event in events(purse)) == sorted(hashes)
    with purse.opened() as (client, wallet), wallet.ledger.locked():
        assert sum(record.kind == "invoice-paid" for record in client.party.store.read(0)) == len(hashes)
    return hashes


def unexplained_msat(purse):
    rows = csv.DictReader(io.StringIO(purse.printed("export", *CHANNELS).lstrip("\ufeff")))
    return sum(int(row["channel_msat"]) for row in rows if row["kind"] == "unexplained")


def submit(purse, *wishes):
    """Return what the intake gives for wishes that come together, while the service's worker runs."""

    async def gathered():
        return await asyncio.gather(*map(intake.submit, wishes), return_exceptions=True)

    desk = OfferDesk(purse.datadir)
    intake = unstored_intake.UnstoredIntake(desk, purse.keys, purse.cluster.wallet)
    with (
        purse.opened() as (client, wallet),
        news_line(client, wallet.known.wallet) as line,
        ThreadPoolExecutor() as pool,
    ):
        worker, results = ChannelWorker(client, wallet, line, desk), pool.submit(asyncio.run, gathered())
        while True:
            while desk.is_busy:
                worker.step()
                purse.cluster.run(ms=30)
            with suppress(TimeoutError):
                return results.result(0.01)


def test_a_receipt_has_its_event_and_its_rows_with_the_route(purse):
    wishes = (
        UnstoredWish(MSAT, ROUTE, "A pass"),
        UnstoredWish(5_000_000, "address:a" + "é" * 40, "", bytes(32)),
    )
    page, tip, large = submit(purse, *wishes, UnstoredWish(10**12, ROUTE))
    assert page.words == "A pass" and read_payable(tip.text, "regtest").description_hash == bytes(32)
    assert "payment-no-capacity" in str(large) and purse("invoice", "list")["invoices"] == []
    preimage = pay(purse.cluster, page)
    pay(purse.cluster, tip, 3_000_000, 2_000_000)
    serve(purse)
    assert booked(purse) == [page.payment_hash.hex(), tip.payment_hash.hex()] and not unexplained_msat(purse)
    shown = purse("invoice", "status", page.text)
    assert (shown["status"], shown["route"], shown["preimage"]) == ("paid", ROUTE, preimage.hex())
    assert events(purse)[0].invoice.route == ROUTE and ROUTE in books(purse)[0].values()
    assert "address:aéé" in purse.printed("invoice", "list") and ROUTE in purse.printed("history", *CHANNELS)
    assert "invoice:" not in purse.printed("invoice", "status", page.text)
    purse("invoice", "cancel", page.text, fails=AlreadyPaid.exit_code)
    for command in ("status", "cancel"):
        purse.printed("invoice", command, sign(purse.cluster)[0].text, fails=UsageError.exit_code)
        assert "has stored no invoice" in purse.said


def test_only_a_note_with_a_payers_comment_is_shown_as_unverified(purse):
    sell(purse.cluster)
    [tip] = sell(purse.cluster, route="address:tips", comment="refund this")
    serve(purse)
    for command in (("history", *CHANNELS), ("invoice", "list"), ("invoice", "status", tip)):
        printed = purse.printed(*command)
        assert "“address:tips refund this” (unverified text)" in printed and printed.count("unverified") == 1


def test_the_intake_refuses_a_long_queue_and_a_theft(purse, monkeypatch):
    wish = UnstoredWish(MSAT, ROUTE)
    monkeypatch.setattr(unstored_intake, "_MOST_WAITING", 3)
    monkeypatch.setattr(unstored_intake, "_MOST_AT_ONCE", 2)
    *made, late = submit(purse, *[wish] * 4)
    assert (len({invoice.text for invoice in made}), late.code) == (3, "service-busy")
    monkeypatch.setattr("assent._client.channels.receivable.deposit_warning", lambda *_: "a node is stolen")
    assert [error.code for error in submit(purse, *[wish] * 3)] == ["wallet-unsafe"] * 3


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_running_service_books_at_once_or_after_a_lost_message(purse, is_lost):
    cluster, start_ms = purse.cluster, purse.cluster.now.monotonic_ms
    unpaid = sign(cluster)
    cluster.lie = lambda news: news if bool(news.cursors) == is_lost else None

    def is_booked(wallet):
        if unpaid and cluster.now.monotonic_ms > start_ms + 2_000:
            pay(cluster, unpaid.pop())
        return wallet.ledger.index.invoices.newest(1)

    purse.serve(is_booked)


def test_a_stopped_restored_or_recovered_client_catches_up(purse, monkeypatch, tmp_path):
    monkeypatch.setattr("cluster.features.channels.host.receiving.receipts.MAX_BATCH", 2)
    cluster = purse.cluster
    sold = sell(cluster)
    serve(purse)
    shutil.copytree("client", "backup")
    sold += sell(cluster, 6)
    cluster.snapshot(HOST)
    cluster.restart(HOST)
    with monkeypatch.context() as patch:
        patch.setattr(
            "assent._client.payment_state.ledger.Ledger.now_ms",
            lambda *_: cluster.now.wall_ms + 7 * DAY_MS,
        )
        serve(purse)
    assert booked(purse) == sold
    assert purse("invoice", "status", sold[-1])["paid_ms"] < cluster.now.wall_ms + 600_000
    purse.lose_database()
    serve(purse)
    assert ([row["id"] for row in books(purse)], list(events(purse))) == (sold, [])
    shutil.rmtree("client")
    shutil.move("backup", "client")
    serve(purse)
    assert booked(purse) == sold
    recovered = Purse(cluster, tmp_path, monkeypatch, purse.capsys)
    recovered("channel", "list", *PASS)
    assert booked(recovered) == sold


@pytest.mark.parametrize("step", ["ledger.Ledger.append", "events.reporting.Reporter.report_channels"])
def test_a_client_that_crashes_while_it_books_loses_nothing(purse, monkeypatch, step):
    serve(purse)
    sold = sell(purse.cluster, 2)
    with (
        purse.opened() as (client, wallet),
        news_line(client, wallet.known.wallet) as line,
        monkeypatch.context() as patch,
    ):
        patch.setattr(f"assent._client.payment_state.{step}", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            ReceiptWatch(wallet.ledger, line, client.keys).catch_up(b"end", 5)
    serve(purse)
    assert booked(purse) == sold


def test_a_host_that_crashes_after_any_commit_is_paid_once(purse):
    cluster, sold, is_over = purse.cluster, [], False
    while not is_over:
        [invoice], seat = sign(cluster), cluster.seats[HOST]
        [htlc_id] = cluster.peer.pay(invoice.text, cluster.blocks.tip + 147)
        sold.append(invoice.payment_hash.hex())
        for _ in sold:
            cluster.run(lambda seat=seat, size=len(seat.disk): len(seat.disk) > size, ms=500)  # noqa: B008
        is_over = htlc_id in cluster.peer.results
        cluster.restart(HOST)
        cluster.connect()
        cluster.wait(lambda: cluster.connection and cluster.peer.is_live and cluster.peer.is_quiet)
    serve(purse)
    assert len(sold) > 3 and booked(purse) == sold and not unexplained_msat(purse)


@pytest.mark.parametrize("loss", ["restored", "restored while accepting", "new"])
def test_a_host_with_a_gap_takes_no_second_payment_and_its_receipts_are_booked(purse, loss):
    cluster = purse.cluster
    sold, [invoice] = sell(cluster), sign(cluster)
    disk = list(cluster.seats[HOST].disk)
    cluster.peer.pay(invoice.text, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().money.invoices.find(invoice.payment_hash))
    disk = disk if loss == "restored" else list(cluster.seats[HOST].disk)
    cluster.wait(lambda: cluster.peer.is_quiet)
    sold += [invoice.payment_hash.hex(), *sell(cluster)]  # the log's state then forgets the invoice
    serve(purse)
    cluster.stop(HOST)
    if loss == "new":
        cluster.shelves[OTHER] |= cluster.books
        cluster.hand_to(OTHER)
        cluster.connect()
    else:
        cluster.seats[HOST].disk = disk
        cluster.restart(HOST)
        cluster.connect()
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    assert pay(cluster, invoice) == FAILED
    sold += sell(cluster, 2)
    serve(purse, 25_000)
    assert booked(purse) == sold


def test_a_receipt_that_only_a_lost_host_knew_is_booked_without_its_route(purse):
    cluster = purse.cluster
    cluster.tamper = lambda _, order, reply: None if isinstance(order, AskPreimage) else reply
    [htlc_id] = cluster.peer.pay(sign(cluster)[0].text, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    cluster.stop(HOST)
    cluster.tamper = None
    cluster.shelves[OTHER] |= cluster.books
    cluster.hand_to(OTHER)
    cluster.connect()
    cluster.wait(lambda: htlc_id in cluster.peer.results)
    serve(purse, 25_000)
    rows = of_kind(exported(purse, asks_host=False), "received")
    assert [(row["channel_msat"], row["origin"], row["note"]) for row in rows] == [(str(MSAT), "member", "")]
    assert not events(purse) and not unexplained_msat(purse)


def test_the_list_of_receipts_outlasts_a_refresh_and_a_change_of_members():
    cluster = Changing(3, 4).accept()
    sold, before = sell(cluster), cluster.state.epoch
    cluster.approve(cluster.node_edits("node0"))
    cluster.wait(lambda: cluster.state.epoch != before and cluster.hosted().parts.log.is_working)
    cluster.settle(10_000)
    sold += sell(cluster) + sell(cluster.replace("node3"))
    assert [item.payment_hash.hex() for item in cluster.ask_news(AskReceipts(b"")).invoices] == sold


def hand_over(cluster, name):
    cluster.shelves[name] |= cluster.books
    cluster.hand_to(name)
    cluster.connect()
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)


@pytest.mark.parametrize("reader", ["command", "service", "service before the old host returns"])
def test_a_former_host_gives_the_receipts_that_were_not_fetched(purse, reader):
    cluster = purse.cluster
    sold = sell(cluster, 2)
    if "returns" in reader:
        cluster.stop(HOST)
    hand_over(cluster, OTHER)
    if "returns" in reader:
        sold += sell(cluster)
        serve(purse, 25_000)
        cluster.restart(HOST)
    purse("channel", "list", *PASS) if reader == "command" else serve(purse, 25_000)
    assert booked(purse) == sold and not unexplained_msat(purse)


def test_a_host_that_is_named_again_takes_no_second_payment(purse):
    cluster, [invoice] = purse.cluster, sign(purse.cluster)
    cluster.tamper = lambda _, order, reply: None if isinstance(order, AskPreimage) else reply
    [htlc_id] = cluster.peer.pay(invoice.text, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    hand_over(cluster, OTHER)
    cluster.tamper = None
    cluster.wait(lambda: htlc_id in cluster.peer.results)
    sell(cluster)
    former, present = (cluster.hosted(name).parts.records for name in (HOST, OTHER))
    cluster.wait(lambda: former.state.height == present.state.height)
    hand_over(cluster, HOST)
    assert cluster.now_s < invoice.expires_s and pay(cluster, invoice) == FAILED


def test_the_host_deletes_booked_receipts_and_still_lists_the_others(purse, monkeypatch):
    monkeypatch.setattr("cluster.features.channels.host.receiving.receipts.MAX_BATCH", 2)
    cluster = purse.cluster
    sold = [each for _ in range(5) for each in sell(cluster)]
    unbooked, end = [sold.pop(2)], cluster.status().receipts_end
    cluster.ask_news(ConfirmBooked((), tuple(map(bytes.fromhex, sold))))
    cluster.be_paid(cluster.invoice(MSAT))
    for _ in range(2):
        delete_history(cluster, HOST)
        cluster.restart(HOST)
        cluster.connect()
        cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    kept = (read(it) for it in cluster.seats[HOST].disk if it.kind == "channel-item" and it.side)
    assert sum(it.shelf == "receipts" for it in kept) == 2, "the unbooked, and the last"
    unbooked += sell(cluster)
    assert len(cluster.ask_news(AskReceipts(end)).invoices) == 1
    serve(purse)
    assert booked(purse) == unbooked


def test_a_closing_channel_ends_its_receipt_and_gets_no_further_invoice(purse):
    cluster, (first, late) = purse.cluster, sign(purse.cluster, 2)
    cluster.tamper = lambda _, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.peer.pay(first.text, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    [htlc_id] = cluster.peer.pay(late.text, cluster.blocks.tip + 147, MSAT - 1)
    cluster.close()
    cluster.wait(lambda: cluster.hosted().parts.channels[cluster.channel_id].is_ending)
    assert sign(cluster)[0].code == "channel-refused"
    cluster.tamper = None
    cluster.wait(lambda: cluster.blocks.mempool)
    serve(purse)
    assert cluster.peer.results[htlc_id] == FAILED
    assert [it["payment_hash"] for it in purse("invoice", "list")["invoices"]] == [first.payment_hash.hex()]
