"""The dashboard's history is the export: searched whole, fetched in parts, and never trusted to be well formed."""

import csv
import hashlib
import io
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import msgspec
import pytest
from hypothesis import given, strategies
from worlds.waiting import PATIENCE_S

from assent._client.books.cells import escape
from assent._client.books.export import Period, csv_of
from assent._client.books.groups import BooksPage, RowGroup, Section
from assent._client.books.rows import Row, RowKind
from assent.ui.history import PAGE, History, KeptRows
from cluster.errors import PeerError
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.books_payloads import BooksPart

START_S, DAY_S = 1_700_000_000, 86_400


def books(*rows):
    def row(at, day=None, **fields):
        time_s = START_S + (at if day is None else day) * DAY_S
        return Row(
            **{"kind": RowKind.PAY, "time_s": time_s, "txid": f"{at:064x}", "status": "confirmed"} | fields
        )

    return tuple(row(at, **fields) for at, fields in enumerate(rows))


def page_of(rows):
    groups = (
        RowGroup(Section.BLOCK if row.unpaid_sats is None else Section.UNPAID, number, (row,))
        for number, row in enumerate(rows)
    )
    return BooksPage(b"", True, False, tuple(groups))


def timeline_of(rows):
    kept = KeptRows()
    kept.take(page_of(rows))
    return kept.timeline()


class FirstDevice:
    """Sends rows as one page."""

    def __init__(self, rows, digest=None):
        self.page = rows if isinstance(rows, bytes) else encode(page_of(rows))
        self.digest, self.calls = digest, 0

    def wallet(self, name):
        return SimpleNamespace(charter=None)

    def call(self, name, wish, owner=None):
        self.calls += 1
        digest = self.digest or hashlib.sha256(self.page).digest()
        return b"", BooksPart(self.page[wish.offset : wish.offset + 100_000], len(self.page), digest)


def exported(rows):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.ui.history.is_channel_wallet", lambda _: True)
        return History(FirstDevice(rows)).export("", Period(), with_unpaid=True)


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
    paid = {"sats": -250_000, "fee_sats": 300, "name": "Acme", "note": "March 2026", "address": "bcrt1qpayee"}
    rows = books({"sats": 1_000_000}, paid, {"sats": 0, "unpaid_sats": 9_000, "name": "Acme"})
    assert [entry["sats"] for entry in found(History(FirstDevice(rows)), query, direction)["entries"]] == sats


def test_the_sums_leave_out_what_was_not_sent_and_other_days():
    rows = books({"sats": 900}, {"sats": 500}, {"sats": -100, "fee_sats": 7}, {"sats": 0, "unpaid_sats": 50})
    page = found(History(FirstDevice(rows)), period=Period(START_S + DAY_S))
    assert (page["received_sats"], page["sent_sats"], page["fee_sats"]) == (500, 100, 7)


def test_a_name_comes_back_as_it_was_typed():
    name = '=cmd();\'+1, "x"'
    assert found(History(FirstDevice(books({"sats": 1, "name": name}))))["entries"][0]["name"] == name


def test_the_chart_follows_the_running_balance_although_block_times_go_back():
    timeline = timeline_of(
        books({"sats": 900, "day": 0}, {"sats": -100, "fee_sats": 7, "day": 5}, {"sats": 50, "day": 4})
    )
    end_s = START_S + 10 * DAY_S
    assert [entry.balance_sats for entry in timeline.entries] == [900, 793, 843]
    assert timeline.balance_points(None, end_s) == [
        (START_S, 0),
        (START_S, 900),
        (START_S + 5 * DAY_S, 843),
        (end_s, 843),
    ]
    assert timeline.balance_points(START_S + DAY_S, end_s)[0] == (START_S + DAY_S, 900)


def test_every_kind_of_payment_is_a_kind_of_row():
    assert set(PaymentKind) <= set(RowKind)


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
    "cell", ["=1+1", '"=1+1"', "-1+1", "@SUM(A1)", "a;=1+1", "a\n+1", " \uff1d1+1", '""=1+1', "\x01=1+1"]
)
def test_a_hostile_first_device_gets_no_formula_into_the_export(cell):
    free = {
        **dict.fromkeys(("id", "key", "name", "known_name", "note", "origin"), cell),
        "approvers": (cell,),
    }
    [row] = csv.DictReader(io.StringIO(exported(books(free))[1:], newline=""))
    assert {row[column] for column in free} == {escape(cell)}
    for field in set(Row.__struct_fields__) - set(free):
        with pytest.raises(PeerError) as raised:
            exported(books({field: cell}))
        assert raised.value.code == "malformed-reply"


@given(strategies.text(" \t\r\n;,\"'=-+@a1\x1b\uff1d\ufeff\u202e"))
def test_any_text_is_exported_as_on_the_first_device(name):
    rows = books({"sats": 900, "name": name}, {"sats": -100, "fee_sats": 7, "note": name})
    assert exported(rows) == "".join(csv_of(rows, 0, has_channels=True))


@pytest.mark.parametrize(
    "rows",
    [
        [{"sats": 10**18}],
        [{"sats": 1, "fee_sats": -1}],
        [{"sats": 0, "unpaid_sats": -1}],
        [{"channel_msat": 2**63 - 1}],
        [{"channel_fee_msat": -1}],
        [{"time_s": 2**62}],
        [{"note": "x" * 10_000}],
        [{"approvers": ("",) * 1_000}],
        [{"sats": 2 * 10**15}] * 5,
    ],
)
def test_values_that_the_page_cannot_show_do_not_reach_it(rows):
    with pytest.raises(PeerError) as raised:
        found(History(FirstDevice(books(*rows))))
    assert raised.value.code == "malformed-reply"


def test_a_row_with_fields_left_out_is_not_even_decoded():
    whole = msgspec.to_builtins(Row(kind=RowKind.PAY))
    for count in range(len(whole)):
        with pytest.raises(msgspec.ValidationError):
            msgspec.convert(whole[:count], Row)


def test_the_chart_gets_no_negative_balance():
    points = timeline_of(books({"sats": -5})).balance_points(None, START_S + DAY_S)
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


def test_an_unpaid_payment_has_its_stage():
    failed = ({"status": "failed", "unpaid_sats": 5, "stage": it} for it in ("refused", "still-payable"))
    entries = found(History(FirstDevice(books(*failed))))["entries"]
    assert [entry["stage"] for entry in entries] == ["still-payable", "refused"]


def test_money_in_channels_is_kept_apart():
    [entry] = timeline_of(books({"kind": RowKind.RECEIVED, "id": "ab" * 32, "channel_msat": 2_500})).entries
    assert (entry.direction, entry.channel_sats, entry.sats, entry.payment_id) == ("in", 2, 0, "")
