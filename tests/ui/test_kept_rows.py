# tier: quick
"""Rows that are replaced group by group give what one reading of all gives, with the same sums and chart."""

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from ui.test_history import DAY_S, START_S, FirstDevice, books, found

from assent._client.books.export import CHANNEL_COLUMNS, COLUMNS, Period
from assent.ui.entries import search
from assent.ui.history import History
from assent.ui.kept_rows import KeptRows
from cluster.errors import PeerError
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.books_pages import BooksPage, RowGroup, Section


def group(section, number, rows):
    more = {"sats": 0, "unpaid_sats": 1} if section in (Section.UNPAID, Section.REVERTED) else {}
    return RowGroup(section, number, books(*(row | more for row in rows)).removeprefix(books()))


def page(*groups):
    return BooksPage(b"cursor", False, False, books(), groups)


ROWS = st.lists(st.fixed_dictionaries({"sats": st.integers(-9, 99), "day": st.integers(0, 5)}), max_size=3)
GROUPS = st.builds(group, st.sampled_from([Section.BLOCK] * 6 + [*Section]), st.integers(0, 3), ROWS)


@given(st.lists(st.lists(GROUPS, max_size=4), max_size=6), st.integers(0, 5))
def test_updates_in_any_order_equal_one_reading(updates, day):
    kept = KeptRows()
    newest = {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent.ui.timeline._RUN", 2)
        for groups in updates:
            kept.take(page(*groups))
            newest |= {(it.section, it.number): it for it in groups}
            whole = KeptRows()
            whole.take(page(*newest.values()))
            assert kept.timeline() == whole.timeline()
        timeline = kept.timeline()
        period = Period(START_S + day * DAY_S, START_S + 5 * DAY_S)
        matches, totals = timeline.matching("", "", period)
    assert matches == search(reversed(timeline.entries), "", "", period)
    assert totals.received_sats - totals.sent_sats == sum(entry.sats for entry in matches)


class Paging(FirstDevice):
    def wallet(self, name):
        return SimpleNamespace(charter=None)


def test_hostile_pages_get_no_formula_into_the_export(monkeypatch):
    monkeypatch.setattr("assent.ui.history.is_channel_wallet", lambda _: False)
    lines = group(Section.BLOCK, 1, [{"sats": 1, "key": "KEY"}]).lines.replace("KEY", "=1+1")

    def export(columns):
        sent = BooksPage(b"", True, False, ",".join(columns) + "\r\n", (RowGroup(Section.BLOCK, 1, lines),))
        return History(Paging(encode(sent))).export("", Period(), with_unpaid=False)

    assert ",'=1+1," in export(COLUMNS + CHANNEL_COLUMNS)
    with pytest.raises(PeerError) as raised:
        export(COLUMNS)
    assert raised.value.code == "malformed-reply"


@pytest.mark.parametrize(
    "file",
    [
        b"\xc1",
        encode(page(RowGroup(Section.BLOCK, 1, "x\r\n"))),
        encode(page(group(Section.BLOCK, 1, [{"sats": 2 * 10**15, "balance": 0}] * 5))),
        encode(page(*(group(Section.BLOCK, number, [{"sats": 1}]) for number in range(50)))),
    ],
    ids=["no page", "no row", "too much money", "too many rows"],
)
def test_a_malformed_page_is_refused_each_time(file, monkeypatch):
    monkeypatch.setattr("assent.ui.kept_rows.MAX_BOOKS_BYTES", 1_000)
    history = History(Paging(file))
    for _ in range(2):
        with pytest.raises(PeerError) as raised:
            found(history)
        assert raised.value.code == "malformed-reply"
