# tier: quick
"""Rows that are replaced group by group give what one reading of all gives, with the same sums and chart."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from ui.test_history import DAY_S, START_S, FirstDevice, books, found

from assent._client.books.export import Period
from assent._client.books.groups import BooksPage, RowGroup, Section
from assent.ui.entries import search
from assent.ui.history import History, KeptRows
from cluster.errors import PeerError
from cluster.protocol.messages.codec import encode


def group(section, number, rows):
    more = {"sats": 0, "unpaid_sats": 1} if section in (Section.UNPAID, Section.REVERTED) else {}
    return RowGroup(section, number, books(*(row | more for row in rows)))


def page(*groups):
    return BooksPage(b"cursor", False, False, groups)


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


@pytest.mark.parametrize(
    "file",
    [
        b"\xc1",
        encode(page(RowGroup(Section.BLOCK, 1, "x\r\n"))),
        encode(page(group(Section.BLOCK, 1, [{"sats": 2 * 10**15}] * 5))),
        encode(page(*(group(Section.BLOCK, number, [{"sats": 1}]) for number in range(50)))),
    ],
    ids=["no page", "no row", "too much money", "too many rows"],
)
def test_a_malformed_page_is_refused_each_time(file, monkeypatch):
    monkeypatch.setattr("assent.ui.history.MAX_BOOKS_BYTES", 1_000)
    history = History(FirstDevice(file))
    for _ in range(2):
        with pytest.raises(PeerError) as raised:
            found(history)
        assert raised.value.code == "malformed-reply"
