"""What a client repeats to the host has a window and a growing pause. All times are simulated."""

from itertools import pairwise

import pytest
from worlds.channel_client import Purse, lay_down
from worlds.channel_members import HOST

from assent._client.channels.accounting.forwards import ForwardWatch
from assent._client.channels.invoices.receipts import ReceiptWatch
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.payments.driver import (
    LONGEST_PAUSE_MS,
    MOST_REPEATED,
    MOST_UNANSWERED,
    Repeats,
    key_of,
)
from assent._client.channels.payments.results import refresh_books
from assent._client.payment_state.database.channel_index import Requested
from cluster.features.channels.host.paying.arrivals import QUEUED_MS
from cluster.features.channels.protocol.clients.payments import (
    AskForwards,
    AskInvoices,
    AskReceipts,
    PayInvoices,
)

CHANNELS = ("--wallet", "channels")


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("channel-repeats")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    made[0].lie = None
    return Purse(*made, monkeypatch, capsys)


@pytest.fixture
def sent_ms(purse, monkeypatch):
    """When each kind of request was begun."""
    times, send = {kind: [] for kind in (PayInvoices, AskInvoices, AskForwards, AskReceipts)}, NewsLine.send

    def note(line, asks, *to):
        times.get(type(asks), []).append(purse.cluster.now.monotonic_ms)
        return send(line, asks, *to)

    monkeypatch.setattr(NewsLine, "send", note)
    return times


def begin(purse, kind):
    if kind is PayInvoices:
        purse.queue({"needs approval": purse.cluster.peer_invoice(60_000_000)[0]})
    else:
        purse("invoice", "create", "5000sat", *CHANNELS)


@pytest.mark.parametrize("kind", [PayInvoices, AskInvoices])
def test_the_service_asks_ever_less_often_until_the_host_restarts(purse, sent_ms, kind):
    begin(purse, kind)
    times, host = sent_ms[kind], purse.cluster.seats[HOST]
    boots = host.boots

    def is_done(wallet):
        if len(times) == 4 and host.boots == boots:
            purse.cluster.restart(HOST)
        return len(times) == 5

    purse.serve(is_done, ms=90_000)
    *pauses, after_restart = ((later - earlier) // 4_000 for earlier, later in pairwise(times))
    assert pauses == [1, 2, 4] and after_restart < 2


@pytest.mark.parametrize("kind", [PayInvoices, AskInvoices])
def test_the_service_adds_no_request_to_an_unanswered_one(purse, sent_ms, kind):
    begin(purse, kind)
    cluster, times = purse.cluster, sent_ms[kind]
    cluster.lie = lambda news: None if news.payments or news.invoices else news
    purse.serve(lambda wallet: times and cluster.now.monotonic_ms > times[0] + 10_000)
    assert len(times) == 1


@pytest.mark.parametrize("kind", [PayInvoices, AskInvoices])
def test_the_service_still_asks_a_host_that_was_silent_for_over_a_day(purse, sent_ms, kind, monkeypatch):
    day_ms = 3_000
    monkeypatch.setattr("cluster.devices.queries.inquiries.SEARCH_LIFE_MS", day_ms)
    begin(purse, kind)
    cluster, times = purse.cluster, sent_ms[kind]
    cluster.lie = lambda news: None if times and cluster.now.monotonic_ms < times[0] + 2 * day_ms else news
    purse.serve(lambda wallet: len(times) == 2, ms=30_000)
    assert len(times) == 2


def test_a_page_that_is_under_way_is_not_asked_for_again(purse, sent_ms, monkeypatch):
    status = purse.cluster.status()
    monkeypatch.setattr(NewsLine, "former_hosts", lambda line: {line.host.identity})
    monkeypatch.setattr("assent._client.channels.invoices.receipts.mac_key", lambda *_: b"")
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        forwards, receipts = ForwardWatch(wallet.ledger, line), ReceiptWatch(wallet.ledger, line, client.keys)
        for _ in range(2):
            forwards.ask(status)
            receipts.ask(b"")
    assert len(sent_ms[AskForwards]) == len(sent_ms[AskReceipts]) == 1


def test_a_client_with_a_round_trip_of_two_seconds_pays_and_reads_the_figures(purse, monkeypatch):
    def delayed(envelope):
        envelope.delay_ms = 2_200 if envelope.addressee == "client" else envelope.delay_ms
        return [envelope]

    monkeypatch.setattr(purse.cluster, "hook", delayed)
    paid = purse("pay", purse.cluster.peer_invoice(5_000_000)[0], *CHANNELS, "--yes")
    assert paid["payment"]["status"] == "confirmed"
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        line.ask(AskInvoices(()))
        assert refresh_books(wallet, line) is not None


def rows(count):
    return [Requested(b"", number.to_bytes(2), b"", "", False, False) for number in range(count)]


def test_only_a_withdrawal_passes_a_full_window():
    repeats, requested = Repeats(LONGEST_PAUSE_MS), rows(MOST_UNANSWERED + 2)
    first = repeats.take(requested, (), (), 0)
    assert first == requested[:-2]
    requested[-1] = requested[-1]._replace(is_stopped=True)
    assert repeats.take(requested, set(map(key_of, first)), (), 60_000) == requested[-1:]
    assert repeats.take(requested, (), (), 60_000) == [requested[-2], *first[:MOST_REPEATED]]
    assert repeats.take(requested, (), (), 60_500) == []


def test_every_request_of_a_backlog_is_repeated_long_before_the_host_forgets_it():
    repeats, requested, last_ms = Repeats(LONGEST_PAUSE_MS), rows(240), {}
    for now_ms in range(0, 2 * QUEUED_MS, 2_000):
        last_ms |= dict.fromkeys(repeats.take(requested, (), (), now_ms), now_ms)
        assert len(last_ms) == 240 and now_ms - min(last_ms.values()) < QUEUED_MS // 2
