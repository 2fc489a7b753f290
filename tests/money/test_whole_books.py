# tier: all
"""Each client's books have what all members have received and paid, once, whatever stops or is lost."""

import shutil
from hashlib import sha256

import pytest
from money.test_channel_money import CHANNELS, events
from money.test_unstored_receipts import hand_over, serve
from msgspec.structs import replace
from worlds import channel_client
from worlds.channel_client import Purse, lay_down
from worlds.channel_members import HOST, OTHER
from worlds.deleted_history import delete_history
from worlds.kept_books import KeptBooks
from worlds.two_clients import Shop, exported, of_kind
from worlds.unstored import MSAT, ROUTE, pay, sell, sign

from assent._client.channels.accounting.movements import MovementWatch
from assent._client.channels.news_line import news_line
from assent._client.channels.status import showing
from assent._client.payment_state.channel_history import lightning_history, moved_amounts
from cluster.features.channels.host.status import movements as listing
from cluster.features.channels.protocol.clients.movements import AskMovements, ListedMovement, MovementCursor
from cluster.features.channels.protocol.clients.payments import (
    AskInvoices,
    AskPayments,
    CancelInvoices,
    ConfirmBooked,
)
from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.protocol.records.listed import MemoryLog
from lightning.log.steps import MAX_STEPS


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(channel_client._Link, "connected", lambda link: True)
    return Purse(lay_down(tmp_path, monkeypatch, Shop), tmp_path, monkeypatch, capsys)


def sell_on_web(cluster, count=1):
    with cluster.as_web():
        return sell(cluster, count)


def received(purse, *, asks_host=True):
    """Return the hashes of the receipts, after checking that nothing is unexplained."""
    rows = exported(purse, asks_host=asks_host)
    assert not of_kind(rows, "unexplained")
    return [row["id"] for row in of_kind(rows, "received")]


def restart_host(cluster):
    cluster.restart(HOST)
    cluster.connect()
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)


def add_to_pages(cluster, *movements):
    def lie(news):
        page = news.movements
        return replace(news, movements=page and replace(page, movements=(*page.movements, *movements)))

    cluster.lie = lie


def invented(number, **changes):
    preimage = number.to_bytes(32)
    return replace(ListedMovement(sha256(preimage).digest(), 1, 5_000, 5_000, preimage=preimage), **changes)


@pytest.mark.parametrize("lists_first", [False, True])
def test_an_export_has_the_receipts_that_an_idle_service_has_not_asked_for(purse, monkeypatch, lists_first):
    def control_call(socket, request, timeout_s):
        return {"answer": showing.answer_listing(purse.datadir, purse.keys, request["wallet"]).hex()}

    exported(purse)
    monkeypatch.setattr(showing, "has_service", lambda wallet: True)
    if not lists_first:
        monkeypatch.setattr(showing, "control_call", control_call)
        monkeypatch.setattr("assent.cli.common.channel_wallets.process_at", lambda socket: True)
    sold = sell_on_web(purse.cluster)
    assert received(purse, asks_host=lists_first) == sold


@pytest.mark.parametrize("reader", ["command", "service"])
def test_the_receipts_and_payments_of_another_member_have_rows_and_no_events(purse, reader):
    cluster, dashboard = purse.cluster, KeptBooks()
    exported(purse)
    dashboard.check_client("channels")
    with cluster.as_web():
        [sold] = sell(cluster)
        invoice = cluster.invoice(4_000_000, note="severance for employee 17")
        [preimage] = cluster.be_paid(invoice, 4_000_500, total_msat=4_000_500)
        paid = cluster.pay_invoice(cluster.peer_invoice(7_000_000)[0]).payment.payment_hash
    if reader == "service":
        serve(purse)
    rows = of_kind(
        exported(purse, asks_host=reader == "command"), "received", "overpaid", "invoice", "unexplained"
    )
    assert [(row["kind"], row["id"], int(row["channel_msat"]), row["note"]) for row in rows] == [
        ("received", sold, MSAT, ROUTE),
        ("received", invoice.payment_hash.hex(), 4_000_000, ""),
        ("overpaid", invoice.payment_hash.hex(), 500, ""),
        ("invoice", paid.hex(), -7_000_000, ""),
    ]
    assert {(row["origin"], row["status"]) for row in rows} == {("member: web", "confirmed")}
    assert (rows[1]["preimage"], rows[3]["preimage"]) == (preimage.hex(), "")
    assert not events(purse) and purse("invoice", "list")["invoices"] == []
    assert {entry["member"] for entry in purse("history", *CHANNELS)["lightning"]} == {"web"}
    text = purse.printed("history", *CHANNELS)
    assert text.count("by web") == 3 and "severance" not in text and "no receipt" not in text
    dashboard.check_client("channels")


def test_only_its_author_is_sent_the_note_of_an_invoice(purse):
    cluster = purse.cluster

    def told():
        [listed] = cluster.ask_news(AskMovements(MovementCursor())).movements.movements
        requests = (AskInvoices((listed.payment_hash,)), CancelInvoices((listed.payment_hash,)))
        return listed.note, [bool(cluster.ask_news(asks).invoices[0].invoice) for asks in requests]

    with cluster.as_web():
        cluster.be_paid(cluster.invoice(4_000_000, note="severance"))
        assert told() == ("severance", [True, True])
    assert told() == ("", [False, False])


@pytest.mark.parametrize("has_metadata", [True, False])
def test_a_tips_comment_reaches_the_owners_books_as_text(purse, has_metadata):
    comment = '=1+1 "<b>", \x1b[2J' + "\N{GRINNING FACE}" * 80
    with purse.cluster.as_web():
        [tip] = sign(purse.cluster, route="address:tips", comment=comment)
        assert isinstance(pay(purse.cluster, tip, metadata=None if has_metadata else b""), bytes)
    [row] = of_kind(exported(purse), "received")
    assert row["note"] == "address:tips " + comment.replace("\x1b", "\\x1b")
    printed = purse.printed("history", *CHANNELS)
    assert "=1+1" in printed and "\x1b" not in printed


def test_a_hosts_note_stays_text(purse):
    add_to_pages(purse.cluster, invented(1, member="web", note="=1+1\x1b[2J"))
    sell_on_web(purse.cluster)
    assert "'=1+1\\x1b[2J" in [row["note"] for row in of_kind(exported(purse), "received")]
    assert "\x1b" not in purse.printed("history", *CHANNELS)


def test_a_client_books_its_own_receipts_and_payments_only_as_its_own(purse):
    cluster = purse.cluster
    invoice = purse("invoice", "create", "4000sat", "--key", "order-1")
    cluster.peer.pay(invoice["invoice"], cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.peer.is_quiet)
    sold = sell(cluster)
    purse("pay", cluster.peer_invoice(7_000_000)[0], "--yes")
    assert received(purse) == [invoice["payment_hash"], *sold]
    assert [event.type for event in events(purse)].count("invoice.paid") == 2
    with purse.opened() as (_, wallet):
        history = lightning_history(wallet.ledger)
        assert [entry.member for entry in history] == [None] * 3
        assert sorted(msat for _, msat in moved_amounts(wallet.ledger)) == sorted(
            it.change_msat for it in history
        )


def test_an_own_receipt_replaces_what_the_host_listed_as_anothers(purse):
    cluster, dashboard = purse.cluster, KeptBooks()
    [sold] = sell(cluster)
    issued = cluster.hosted().money.invoices.find(bytes.fromhex(sold))
    add_to_pages(cluster, ListedMovement(bytes.fromhex(sold), 1, MSAT, MSAT, "web", "", issued.preimage))
    status = cluster.status()
    exported(purse, asks_host=False)
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        line.ask(AskPayments(()))
        MovementWatch(wallet.ledger, line).catch_up(status, 5)
        assert [entry.member for entry in lightning_history(wallet.ledger)] == ["web"]
    dashboard.check_client("channels")
    assert received(purse) == [sold] and len(events(purse)) == 1
    dashboard.check_client("channels")
    purse.lose_database()
    assert received(purse) == [sold]


def test_a_stopped_restored_or_recovered_client_catches_up_page_by_page(purse, monkeypatch, tmp_path):
    monkeypatch.setattr(listing, "PAGE", 2)
    monkeypatch.setattr(listing, "MOST_SEARCHED", 7)
    cluster = purse.cluster
    sold = sell_on_web(cluster)
    assert received(purse) == sold
    shutil.copytree("client", "backup")
    own = purse("invoice", "create", "4000sat")
    cluster.peer.pay(own["invoice"], cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.peer.is_quiet)
    purse("pay", cluster.peer_invoice(7_000_000)[0], "--yes")
    sold += [own["payment_hash"], *sell_on_web(cluster, 6)]
    cluster.snapshot(HOST)
    restart_host(cluster)
    assert received(purse) == sold
    purse.lose_database()
    assert received(purse) == sold
    shutil.rmtree("client")
    shutil.move("backup", "client")
    assert received(purse) == sold
    assert received(Purse(cluster, tmp_path, monkeypatch, purse.capsys)) == sold


def test_a_client_that_crashes_while_it_books_loses_nothing(purse, monkeypatch):
    exported(purse)
    sold = sell_on_web(purse.cluster, 2)
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.payment_state.ledger.Ledger.append", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            serve(purse)
    assert received(purse) == sold


def test_a_restored_host_is_read_from_its_start(purse):
    cluster = purse.cluster
    sold, disk = sell_on_web(cluster), list(cluster.seats[HOST].disk)
    sold += sell_on_web(cluster, 3)
    assert received(purse) == sold
    cluster.stop(HOST)
    cluster.seats[HOST].disk = disk
    restart_host(cluster)
    for _ in range(3):
        sold += sell_on_web(cluster)
    assert received(purse) == sold


def test_a_former_host_gives_the_receipts_of_its_time(purse):
    cluster = purse.cluster
    sold = sell_on_web(cluster, 2)
    hand_over(cluster, OTHER)
    sold += sell_on_web(cluster)
    assert received(purse) == sold


def test_the_host_deletes_a_receipt_or_a_payment_only_when_every_reader_has_it(purse, monkeypatch):
    monkeypatch.setattr(listing, "NOTE_EVERY_MS", 1)
    cluster = purse.cluster
    cluster.ask_news(AskMovements(MovementCursor()))  # one question makes it a reader
    with cluster.as_web():
        sold = sell(cluster)
        payment = cluster.pay_invoice(cluster.peer_invoice(7_000_000)[0]).payment
        cluster.ask_news(ConfirmBooked((payment.id,), (bytes.fromhex(sold[0]),)))
    sold += sell(cluster)

    def listed():
        cluster.run(ms=20_000)
        for _ in range(2):
            delete_history(cluster, HOST)
            restart_host(cluster)
        return len(cluster.ask_news(AskMovements(MovementCursor())).movements.movements)

    assert listed() == 2 and received(purse) == sold
    sold += sell(cluster)
    assert received(purse) == sold  # this question tells the host how far the client has come
    assert listed() == 0


def test_a_client_that_never_reads_the_list_keeps_no_history(purse, monkeypatch):
    monkeypatch.setattr(listing, "NOTE_EVERY_MS", 1)
    cluster, movements = purse.cluster, purse.cluster.hosted().money.movements
    sold_ms, stranger = cluster.now.wall_ms, bytes(32)
    assert movements.is_booked(sold_ms, cluster.seats["client"].identity.public)
    assert not movements.is_booked(sold_ms, stranger)  # no client has it
    for _ in range(2):
        sell(cluster)
        exported(purse)
    assert movements.is_booked(sold_ms, stranger)


def test_the_receipts_of_a_removed_member_are_listed_and_then_deleted(purse, monkeypatch):
    monkeypatch.setattr(listing, "NOTE_EVERY_MS", 1)
    cluster = purse.cluster
    [sold] = sell_on_web(cluster)
    sell(cluster)
    context = cluster.hosted().parts.context
    context.roster = replace(
        context.roster, clients=tuple(it for it in context.roster.clients if it.name != "web")
    )
    delete_history(cluster, HOST)
    assert sold in received(purse)
    sell(cluster)
    exported(purse)
    assert any(
        bytes.fromhex(sold) in it.side for it in delete_history(cluster, HOST) if b"invoices" in it.side
    )


def test_what_a_host_invents_is_set_against_the_balance_and_needs_a_preimage(purse):
    cluster = purse.cluster
    exported(purse)
    before_s = cluster.now_s
    sold = sell_on_web(cluster)
    greedy = invented(1, total_msat=10**9)
    add_to_pages(cluster, greedy, greedy, invented(2, preimage=bytes(32)), invented(3, preimage=None))
    rows = exported(purse)
    assert sorted(row["id"] for row in of_kind(rows, "received")) == sorted(
        [*sold, greedy.payment_hash.hex()]
    )
    assert [row["channel_msat"] for row in of_kind(rows, "unexplained")] == ["-10000"]
    assert min(entry["time"] for entry in purse("history", *CHANNELS)["lightning"]) >= before_s - 1


def test_a_host_cannot_fill_the_disk_or_hold_a_command(purse):
    cluster, numbers = purse.cluster, iter(range(1, 10**6))

    def endless(news):
        if (page := news.movements) is None:
            return news
        movements = tuple(invented(next(numbers), msat=21 * 10**17) for _ in range(MAX_STEPS))
        after = MovementCursor(next(numbers))
        return replace(news, movements=replace(page, movements=movements, after=after, has_more=True))

    cluster.lie = endless
    rows = of_kind(exported(purse), "received")
    assert 0 < len(rows) <= MAX_STEPS * (cluster.status().state.height + 1)


def test_an_idle_service_does_not_ask_for_the_list(purse):
    sell_on_web(purse.cluster)
    for _ in range(2):  # the log gets the sale's last entry late
        serve(purse, 25_000)
    before = sum(bool(news.movements) for news in purse.cluster.news)
    serve(purse, 25_000)
    assert 0 < before == sum(bool(news.movements) for news in purse.cluster.news)


def test_the_log_on_disk_gives_the_same_records_as_that_in_memory(purse, tmp_path):
    sell_on_web(purse.cluster, 2)
    disk, wallet_id = purse.cluster.seats[HOST].disk, purse.cluster.wallet.wallet_id
    with Store.create(tmp_path / "records.sqlite3") as store:
        store.append(disk)
        logs = Archive(store), MemoryLog(disk)
        stored, expected = (list(log.between(3, log.height - 1, ["channel-item"], wallet_id)) for log in logs)
        logs[0].close()
    assert stored == expected and len(stored) > 2
