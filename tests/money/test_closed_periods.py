# tier: all
"""Rows are dated when the money moved, and a closed period exports the same rows each time."""

import re
import time
from datetime import datetime

import pytest
from money.test_app_connections import pay as pay_as_app
from money.test_app_connections import paying
from money.test_channel_money import is_idle
from money.test_public_books import hold_a_receipt
from money.test_unstored_receipts import hand_over, serve
from money.test_whole_books import add_to_pages, invented, purse, restart_host, sell_on_web  # noqa: F401
from msgspec.structs import replace
from profiles.shipped import CONFIGS
from worlds import channel_client
from worlds.channel_accounts import Story
from worlds.channel_client import lay_down
from worlds.channel_members import HOST, OTHER
from worlds.deleted_history import DAY_MS
from worlds.kept_books import KeptBooks
from worlds.paper_loops import Looper, _adopt
from worlds.two_clients import Shop, exported, of_kind
from worlds.unstored import MSAT, ROUTE, sell, sign

from assent._client.channels.accounting.movements import MovementWatch
from assent._client.payment_state.loop_outs import all_loops
from assent._client.settings.service_config import service_file
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.io.storage.files import write_private

# ruff: noqa: F811 -- fixtures


LATER_MS = 120_000


def time_s(row):
    return int(datetime.fromisoformat(row["time"]).timestamp())


def unexplained(purse, **options):
    return [
        (time_s(row), int(row["channel_msat"])) for row in of_kind(exported(purse, **options), "unexplained")
    ]


def be_paid(purse, invoice):
    cluster = purse.cluster
    cluster.peer.pay(invoice["invoice"], cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.peer.is_quiet)


def pay_unseen(purse):
    """Make two payments, of which the second ends while the client is off."""
    cluster = purse.cluster
    purse("pay", cluster.peer_invoice(1_000)[0], "--yes")  # members that have just started are slow
    cluster.peer.network.is_holding = True
    purse.printed("pay", cluster.peer_invoice(9_000_000)[0], "--yes", "--wait", "5s", fails=5)
    cluster.peer.release()
    cluster.wait(lambda: not cluster.hosted().parts.records.state.payments)


@pytest.mark.parametrize("kind", ["stored", "unstored", "another's"])
def test_a_receipt_that_is_learned_late_has_the_time_of_payment(purse, kind):
    cluster, invoice = purse.cluster, purse("invoice", "create", "4000sat")
    cluster.run(ms=10_000)
    first_s = cluster.now_s
    {"stored": lambda _: be_paid(purse, invoice), "unstored": sell, "another's": sell_on_web}[kind](cluster)
    last_s = cluster.now_s
    cluster.run(ms=LATER_MS)
    [row] = of_kind(exported(purse), "received")
    assert first_s <= time_s(row) <= last_s
    if kind != "another's":
        assert purse("invoice", "status", row["id"])["paid_ms"] // 1000 == time_s(row)
    purse.lose_database()
    assert of_kind(exported(purse), "received") == [row]


@pytest.mark.parametrize(("claimed_ms", "bound"), [(1, "created_ms"), (2**62, "expires_ms")])
def test_a_host_cannot_date_a_receipt_outside_the_life_of_its_invoice(purse, claimed_ms, bound):
    cluster, invoice = purse.cluster, purse("invoice", "create", "4000sat", "--expires", "1m")
    be_paid(purse, invoice)
    cluster.run(ms=LATER_MS)
    cluster.lie = lambda news: replace(
        news, invoices=tuple(replace(it, paid_at_ms=claimed_ms) for it in news.invoices)
    )
    assert purse("invoice", "status", invoice["payment_hash"])["paid_ms"] == invoice[bound]


@pytest.mark.parametrize("lies", [False, True])
def test_a_payment_that_ends_while_the_client_is_off_has_the_time_of_its_end(purse, lies):
    cluster = purse.cluster
    purse("pay", cluster.peer_invoice(1_000)[0], "--yes")  # members that have just started are slow
    cluster.peer.network.is_holding, first_s = True, cluster.now_s
    purse.printed("pay", cluster.peer_invoice(9_000_000)[0], "--yes", "--wait", "5s", fails=5)
    if lies:
        cluster.lie = lambda news: replace(
            news, payments=tuple(replace(it, ended_ms=1) for it in news.payments)
        )
    else:
        first_s = cluster.now_s
    cluster.peer.release()
    cluster.wait(lambda: not cluster.hosted().parts.records.state.payments)
    last_s = cluster.now_s
    cluster.run(ms=LATER_MS)
    assert first_s <= time_s(of_kind(exported(purse), "invoice")[-1]) <= last_s


def test_a_push_and_a_close_that_returns_nothing_have_the_times_of_their_blocks(
    tmp_path, monkeypatch, capsys
):
    story = Story(tmp_path, monkeypatch, capsys)
    story.check()
    story.turn_to()
    first_s = story.cluster.now_s
    story.accept(500_000, 200_000)  # that is dust, so the close has no output for us
    funded_s = story.cluster.now_s
    story.cluster.run(ms=LATER_MS)
    story.close("peer forces")
    closed_s = story.cluster.now_s
    story.cluster.run(ms=LATER_MS)
    push, cost = of_kind(exported(story.purse), "push", "channel-fee")[-2:]
    assert first_s <= time_s(push) <= funded_s < time_s(cost) <= closed_s


@pytest.mark.parametrize("reader", ["command", "service"])
def test_each_unexplained_amount_keeps_the_date_at_which_it_was_found(purse, reader, monkeypatch):
    cluster, found = purse.cluster, []
    monkeypatch.setattr(MovementWatch, "_record", lambda *_, **__: None)  # the host's list explains nothing

    def caught_up():
        if reader == "service":
            serve(purse, 25_000)
        return unexplained(purse, asks_host=reader == "command")

    for count in (1, 2):
        sell_on_web(cluster, count)
        *earlier, (_, msat) = rows = caught_up()
        assert (earlier, msat) == (found, count * MSAT)
        found = rows
        cluster.run(ms=LATER_MS)
        sell(cluster)
        assert caught_up() == found
    KeptBooks().check_client("channels")
    purse.lose_database()
    assert caught_up() == found


def test_a_receipt_that_is_found_later_takes_its_amount_out_of_the_unexplained_row(purse):
    cluster = purse.cluster
    sell_on_web(cluster)
    cluster.run(ms=5_000)
    sell_on_web(cluster, 2)
    cluster.be_paid(cluster.invoice(1_000))  # the log's state then forgets the earlier invoices
    cluster.stop(HOST)
    hand_over(cluster, OTHER)
    [(found_s, _)] = before = unexplained(purse)
    cluster.run(ms=LATER_MS)
    assert unexplained(purse) == before
    cluster.restart(HOST)
    cluster.run(ms=5_000)
    rows = exported(purse)
    assert not of_kind(rows, "unexplained") and len(of_kind(rows, "received")) == 4
    assert all(time_s(row) <= found_s for row in of_kind(rows, "received"))


def test_anothers_receipt_whose_preimage_is_not_yet_in_the_log_is_not_unexplained(purse):
    cluster = purse.cluster
    with cluster.as_web():
        hold_a_receipt(cluster, sign(cluster)[0])
    cluster.tamper = lambda _, order, reply: reply if isinstance(order, AskPreimage) else None
    serve(purse, 25_000)
    assert cluster.hosted().parts.records.state.accepted[0].preimage is None
    assert [row["kind"] for row in exported(purse, asks_host=False)] == ["push", "received"]


def test_an_amount_gets_no_lasting_date_before_the_hosts_list_is_read(purse):
    cluster = purse.cluster
    cluster.lie = lambda news: replace(news, movements=None)
    sell_on_web(cluster)
    [(first_s, _)] = unexplained(purse)
    cluster.run(ms=5_000)
    [(second_s, _)] = unexplained(purse)
    assert first_s < second_s


def test_an_amount_gets_no_lasting_date_before_an_own_payment_is_booked(purse):
    cluster = purse.cluster
    pay_unseen(purse)
    cluster.lie = lambda news: replace(news, payments=())
    [(first_s, _)] = unexplained(purse)
    cluster.run(ms=5_000)
    [(second_s, _)] = unexplained(purse)
    assert first_s < second_s


@pytest.mark.parametrize("former", ["on", "off"])
def test_a_sale_before_a_change_of_host_keeps_its_date_and_route(purse, former):
    cluster, dashboard = purse.cluster, KeptBooks()
    exported(purse)
    sell_on_web(cluster)
    paid_s = cluster.now_s
    cluster.stop(HOST)
    cluster.run(ms=LATER_MS)
    if former == "on":
        cluster.restart(HOST)
    hand_over(cluster, OTHER)
    exported(purse)
    dashboard.check_client("channels")
    if former == "off":
        cluster.restart(HOST)
        cluster.run(ms=5_000)
    [row] = of_kind(exported(purse), "received", "unexplained")
    assert time_s(row) <= paid_s and (row["note"], row["origin"]) == (ROUTE, "member: web")
    dashboard.check_client("channels")
    purse.lose_database()
    assert of_kind(exported(purse), "received", "unexplained") == [row]


def test_an_own_payment_that_ended_under_a_former_host_is_booked_once_at_its_time(purse):
    cluster = purse.cluster
    pay_unseen(purse)
    paid_s = cluster.now_s
    cluster.run(ms=LATER_MS)
    sell_on_web(cluster)
    hand_over(cluster, OTHER)
    cluster.run(ms=10_000)
    serve(purse, 25_000)
    rows = of_kind(exported(purse), "invoice", "unexplained")
    assert [(row["kind"], time_s(row) <= paid_s) for row in rows] == [("invoice", True)] * 2
    purse.lose_database()
    assert of_kind(exported(purse), "invoice", "unexplained") == rows
    hand_over(cluster, HOST)
    serve(purse, 25_000)
    again = of_kind(exported(purse), "invoice", "unexplained")
    assert [row["channel_msat"] for row in again] == [row["channel_msat"] for row in rows]


def test_a_new_host_cannot_add_to_a_closed_period(purse):
    cluster = purse.cluster
    exported(purse)
    closed_s = cluster.now_s
    cluster.run(ms=LATER_MS)
    cluster.stop(HOST)
    hand_over(cluster, OTHER)
    add_to_pages(cluster, invented(1))
    [row] = of_kind(exported(purse), "received")
    assert time_s(row) >= closed_s - 1


def test_an_export_advises_an_update_only_if_the_figures_are_old(purse):
    exported(purse)
    assert "last fetched at" in purse.said
    assert "missing" not in purse.said and "channel list" not in purse.said
    purse.cluster.run(ms=LATER_MS)
    exported(purse, asks_host=False)
    assert "may be missing" in purse.said and "channel list" in purse.said


@pytest.fixture
def owner(tmp_path, monkeypatch, capsys):
    """A client that may loop out, beside a second one."""
    monkeypatch.setattr(channel_client._Link, "connected", lambda link: True)
    cluster = lay_down(tmp_path, monkeypatch, Shop)
    policy = (CONFIGS / "routing.yaml").read_text().replace("laptop", "client")
    policy = policy.partition("\ntests:")[0].replace("then: ask", "then: approve")
    for name in cluster.node_names:
        _adopt(cluster, name, re.sub("node:[0-9a-f]{66}", f"node:{cluster.peer.node_id.hex()}", policy))
    return Looper(cluster, tmp_path, monkeypatch, capsys)


def test_the_owners_export_explains_all_and_a_closed_month_stays_the_same(owner):
    cluster = owner.cluster
    write_private(service_file(owner.datadir), b"public: {url: 'https://news.example'}\n")
    app = paying(owner, "5000sat")

    def trade():
        with cluster.as_web():
            sell(cluster, 2)
            sell(cluster, msat=500_000, route="address:tips")
        assert pay_as_app(owner, app, 1_000) == ["stored"]
        owner.serve(is_idle)

    trade()
    with owner.provider:
        owner.start()
        owner.lock()
        owner.step()
        owner.settle()
        owner.confirm_claim()
        owner.start(fails=0)
    sell_on_web(cluster)  # the owner's client is off from here until the next month
    first_day, last_day = (
        time.strftime(form, time.gmtime(cluster.now_s)) for form in ("%Y-%m-01", "%Y-%m-%d")
    )
    month = "--from", first_day, "--to", last_day
    now = cluster.now
    cluster.now = replace(now, wall_ms=now.wall_ms + DAY_MS, monotonic_ms=now.monotonic_ms + DAY_MS)
    cluster.run(ms=30_000)
    closed = exported(owner, *month)
    kinds = [row["kind"] for row in closed]
    assert [kinds.count(kind) for kind in ("received", "invoice", "loop-out", "loop-out-fee")] == [4, 1, 1, 1]
    assert int(closed[-1]["channel_balance_msat"]) == owner.ours_msat()
    owner.network.is_holding = False
    restart_host(cluster)
    trade()
    assert exported(owner, *month) == closed
    rows = exported(owner)
    assert len(of_kind(rows, "received")) == 7 and not of_kind(rows, "unexplained")


def test_a_host_that_returns_as_host_gives_its_sales_their_dates(purse):
    cluster = purse.cluster
    sell_on_web(cluster)
    paid_s = cluster.now_s
    cluster.run(ms=LATER_MS)
    sell_on_web(cluster)
    cluster.stop(HOST)
    hand_over(cluster, OTHER)
    for _ in range(2):
        exported(purse)
    cluster.run(ms=LATER_MS)
    cluster.restart(HOST)
    cluster.run(ms=5_000)
    hand_over(cluster, HOST)
    exported(purse)
    rows = of_kind(exported(purse), "received", "unexplained")
    assert [row["kind"] for row in rows] == ["received"] * 2 and time_s(rows[0]) <= paid_s


def test_a_host_that_returns_as_host_completes_a_sale_that_was_taken_from_the_log(purse):
    cluster = purse.cluster
    exported(purse)
    sell_on_web(cluster)
    paid_s = cluster.now_s
    cluster.stop(HOST)
    cluster.run(ms=LATER_MS)
    hand_over(cluster, OTHER)
    exported(purse)
    cluster.restart(HOST)
    cluster.run(ms=5_000)
    hand_over(cluster, HOST)
    exported(purse)
    [row] = of_kind(exported(purse), "received", "unexplained")
    assert (time_s(row) <= paid_s, row["note"], row["origin"]) == (True, ROUTE, "member: web")


def test_a_loop_out_that_was_paid_under_a_former_host_is_booked_once(owner):
    cluster = owner.cluster
    with owner.provider:
        owner.start()
        owner.lock()
        owner.step()  # the client claims, and is off while the provider takes the payment
        owner.settle()
        owner.confirm_claim()
        owner.network.is_holding = False
        cluster.run(ms=LATER_MS)
        sell_on_web(cluster)
        hand_over(cluster, OTHER)
        cluster.run(ms=10_000)
        owner.step()
        serve(owner, 25_000)
        exported(owner)
        rows = exported(owner)
    kinds = [row["kind"] for row in of_kind(rows, "invoice", "loop-out", "loop-out-fee", "unexplained")]
    assert sorted(kinds) == ["loop-out", "loop-out-fee"]
    assert int(rows[-1]["channel_balance_msat"]) == owner.ours_msat()

    dashboard = KeptBooks()
    with owner.opened() as (_, wallet):
        dashboard.check(wallet)
        [loop] = all_loops(wallet.book)
        with wallet.ledger.locked():
            wallet.ledger.append([replace(loop, failure="loop-claim-lost")])
        dashboard.check(wallet)  # the whole payment is now a cost, also in a history that stayed open
