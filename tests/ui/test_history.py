"""The dashboard's history is the export: searched whole, fetched in parts, and never trusted to be well formed."""

import csv
import hashlib
import io
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from hypothesis import given, strategies
from worlds.waiting import PATIENCE_S
from worlds.whole_export import entries_of

from assent._client.books.cells import csv_line, escape
from assent._client.books.export import COLUMNS, Period
from assent.ui.history import PAGE, History
from assent.ui.timeline import Timeline
from cluster.errors import PeerError
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.books_pages import BooksPage, BooksPart, GetBooks, RowGroup, Section
from cluster.protocol.requests.wallet_payloads import PaymentList

START_S, DAY_S = 1_700_000_000, 86_400


def books(*rows):
    lines, balance = [csv_line(COLUMNS)], 0
    for at, row in enumerate(rows):
        balance += row["sats"] - row.get("fee", 0)
        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(START_S + row.get("day", at) * DAY_S))
        cells = {"time": moment, "txid": f"{at:064x}", "balance": balance, "status": "confirmed", **row}
        texts = (cells.get(column, "") for column in COLUMNS)
        lines.append(
            csv_line(
                escape(text) if isinstance(text, str) and text != moment else str(text) for text in texts
            )
        )
    return "\ufeff" + "".join(lines)


def balance_points(entries, from_s, now_s):
    return Timeline().continued(0, reversed(entries)).balance_points(from_s, now_s)


class FirstDevice:
    """Sends the rows of an export as one page. With an `export`, the state store has not confirmed that page."""

    def __init__(self, text, digest=None, export=None):
        self.page = text if isinstance(text, bytes) else encode(page_of(text))
        self.digest, self.export, self.calls = digest, export, 0

    def call(self, name, wish, owner=None):
        self.calls += 1
        file = self.export.encode() if wish.cursor is None else self.page
        digest = self.digest or hashlib.sha256(file).digest()
        part = file[wish.offset : wish.offset + 100_000]
        return b"", BooksPart(part, len(file), digest, is_unconfirmed=self.export is not None)


def page_of(text):
    rows = enumerate(text.splitlines(keepends=True)[1:])
    unpaid = COLUMNS.index("unpaid_sats")
    groups = (
        RowGroup(Section.UNPAID if line.split(",")[unpaid] else Section.BLOCK, number, line)
        for number, line in rows
    )
    return BooksPage(b"", True, False, books(), tuple(groups))


def exported(text):
    return History(FirstDevice(books(), export=text)).export("", Period(), with_unpaid=True)


def found(history, query="", direction="", period=Period(), skip=0):  # noqa: B008
    return history.page("savings", "stamp", query, direction, period, skip)


def test_a_search_covers_ten_thousand_transactions_and_fetches_them_once():
    rows = [{"sats": 1_000 + at, "name": f"order {at}"} for at in range(10_000)]
    first = FirstDevice(books({"sats": 7, "name": "Zoë's oldest"}, *rows))
    history = History(first)
    assert [entry["sats"] for entry in found(history, "ZOË oldest")["entries"]] == [7]
    calls, last = first.calls, found(history, skip=10_000)
    assert (last["count"], len(last["entries"]), len(found(history)["entries"])) == (10_001, 1, PAGE)
    assert first.calls == calls > 1
    assert len(history.balances("savings", "stamp", None)["points"]) < 250


@pytest.mark.parametrize(
    ("query", "direction", "sats"),
    [
        ("acme", "", [0, -250_000]),
        ("acme", "out", [-250_000]),
        ("", "unpaid", [0]),
        ("", "in", [1_000_000]),
        ("250 000", "", [-250_000]),
        ("0.0025", "", [-250_000]),
        ("2026", "", [-250_000]),
        ("bcrt1qpayee", "", [-250_000]),
        ("q", "", []),
    ],
)
def test_what_a_search_finds(query, direction, sats):
    paid = {"sats": -250_000, "fee": 300, "name": "Acme", "note": "March 2026", "address": "bcrt1qpayee"}
    text = books({"sats": 1_000_000}, paid, {"sats": 0, "unpaid_sats": 9_000, "name": "Acme"})
    assert [entry["sats"] for entry in found(History(FirstDevice(text)), query, direction)["entries"]] == sats


def test_the_sums_leave_out_what_was_not_sent_and_other_days():
    text = books({"sats": 900}, {"sats": 500}, {"sats": -100, "fee": 7}, {"sats": 0, "unpaid_sats": 50})
    page = found(History(FirstDevice(text)), period=Period(START_S + DAY_S))
    assert (page["received_sats"], page["sent_sats"], page["fee_sats"]) == (500, 100, 7)


def test_a_name_comes_back_as_it_was_typed():
    name = '=cmd();\'+1, "x"'
    assert entries_of(books({"sats": 1, "name": name}))[0].name == name


def test_the_chart_follows_the_running_balance_although_block_times_go_back():
    entries = entries_of(
        books({"sats": 900, "day": 0}, {"sats": -100, "fee": 7, "day": 5}, {"sats": 50, "day": 4})
    )
    end_s = START_S + 10 * DAY_S
    assert [entry.balance_sats for entry in entries] == [843, 793, 900]
    assert balance_points(entries, None, end_s) == [
        (START_S, 0),
        (START_S, 900),
        (START_S + 5 * DAY_S, 843),
        (end_s, 843),
    ]
    assert balance_points(entries, START_S + DAY_S, end_s)[0] == (START_S + DAY_S, 900)


@pytest.mark.parametrize(
    "text", ["time,sats\r\n,1\r\n", books({"sats": 1}) + "x\r\n", books({"sats": 1}).replace("Z", "?")]
)
def test_malformed_books_get_an_error_code(text):
    with pytest.raises(PeerError) as raised:
        entries_of(text)
    assert raised.value.code == "malformed-reply"


def test_parts_of_different_files_are_not_exported():
    with pytest.raises(PeerError):
        History(FirstDevice(books({"sats": 1}), digest=bytes(32))).export("", Period(), with_unpaid=False)


def test_entries_that_could_not_be_renewed_are_called_old():
    first = FirstDevice(books({"sats": 1}))
    history = History(first)
    assert not history.balances("savings", "before", None)["is_old"]
    first.digest = bytes(32)
    assert history.balances("savings", "after", None)["is_old"]


@pytest.mark.parametrize(
    "cell", ["=1+1", '"=1+1"', "-1+1", "@SUM(A1)", "a;=1+1", '"a\n+1"', " \uff1d1+1", '""=1+1', "\x01=1+1"]
)
def test_a_hostile_first_device_gets_no_formula_into_the_export(cell):
    text = exported(f"\ufeff{cell},{cell}\r\n")
    [[sent]], [row] = csv.reader(io.StringIO(cell)), csv.reader(io.StringIO(text[1:]))
    assert row == [escape(sent)] * 2 != [sent] * 2


@given(strategies.text(" \t\r\n;,\"'=-+@a1\x1b\uff1d\ufeff\u202e"))
def test_an_honest_export_is_passed_on_unchanged(name):
    text = books({"sats": 900, "name": name}, {"sats": -100, "fee": 7, "note": name})
    assert exported(text) == text


@pytest.mark.parametrize(
    "rows",
    [
        [{"sats": 10**21}],
        [{"sats": 1, "fee": -1}],
        [{"sats": 1, "balance": 10**21}],
        [{"sats": 0, "unpaid_sats": -1}],
        [{"sats": 2 * 10**15, "balance": 0}] * 5,
    ],
)
def test_amounts_that_the_page_cannot_show_do_not_reach_it(rows):
    with pytest.raises(PeerError):
        entries_of(books(*rows))


def test_the_chart_gets_no_negative_balance():
    points = balance_points(entries_of(books({"sats": 5, "balance": -1})), None, START_S + DAY_S)
    assert {sats for _, sats in points} == {0}


def test_a_first_device_cannot_keep_a_fetch_going_for_ever(monkeypatch):
    now = [0.0]

    class Dripping:
        def call(self, name, wish, owner=None):
            now[0] += 50
            assert now[0] < 3_600
            return b"", BooksPart(b"x", 10**8, bytes(32))

    monkeypatch.setattr("assent.ui.history.time", type("Clock", (), {"monotonic": lambda: now[0]}))
    with pytest.raises(PeerError):
        History(Dripping()).export("", Period(), with_unpaid=False)


def test_requests_do_not_pile_up_behind_a_slow_first_device(monkeypatch):
    monkeypatch.setattr("assent.ui.history._QUEUE_S", 0)
    first, is_asked, may_answer = FirstDevice(books({"sats": 1})), threading.Event(), threading.Event()
    history, answer = History(first), first.call
    history.balances("savings", "before", None)
    first.call = lambda *call: (is_asked.set(), may_answer.wait(), answer(*call))[-1]
    with ThreadPoolExecutor() as pool:
        try:
            pool.submit(history.balances, "savings", "after", None)
            assert is_asked.wait(PATIENCE_S)
            assert pool.submit(history.balances, "savings", "later", None).result(PATIENCE_S)["is_old"]
            assert pool.submit(history.balances, "other", "", None).exception(30).code == "service-busy"
        finally:
            may_answer.set()


def test_a_failed_payment_has_its_reason_if_the_first_device_still_lists_it():
    ids = {reason: f"{at:032x}" for at, reason in enumerate(("refused", "expired", "conflict", "unlisted"))}
    first = FirstDevice(
        books(*({"id": one, "sats": 0, "status": "failed", "unpaid_sats": 5} for one in ids.values()))
    )
    listed = PaymentList(tuple(SimpleNamespace(id=ids[reason], reason=reason) for reason in list(ids)[:3]))
    service = SimpleNamespace(
        call=lambda name, wish: first.call(name, wish) if isinstance(wish, GetBooks) else (b"", listed)
    )
    assert [entry["reason"] for entry in found(History(service))["entries"]] == ["", "", "expired", "refused"]
