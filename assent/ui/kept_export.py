"""Makes the file of `assent export` from the pages that a dashboard keeps, in the order of `books.journal`."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Iterator
from heapq import merge
from typing import NamedTuple

from assent._client.books.export import CHANNEL_COLUMNS, COLUMNS, Period, cells_of
from assent._client.books.rows import Row, RowKind
from assent.ui.entries import time_of
from cluster.protocol.requests.books_pages import BooksPage, Section

__all__ = ["export_rows"]

_ALL_COLUMNS = COLUMNS + CHANNEL_COLUMNS


class _Line(NamedTuple):
    """A row's cells by column. `time_s` is 0 if its time is unknown, and `booked_s` decides its period."""

    time_s: int
    booked_s: int
    cells: dict[str, str]

    @property
    def change_sats(self) -> int:
        return int(self.cells["sats"]) - int(self.cells["fee"] or 0)

    @property
    def channel_change_msat(self) -> int:
        return int(self.cells["channel_msat"] or 0) - int(self.cells["channel_fee_msat"] or 0)


def export_rows(
    books: BooksPage, period: Period, *, with_unpaid: bool, has_channels: bool
) -> Iterator[list[str]]:
    """Yield the header and the rows of a page that has all groups. Raise KeyError or ValueError if it is malformed."""
    columns = _ALL_COLUMNS if has_channels else COLUMNS
    yield list(columns)
    balance_sats = channels_msat = 0
    for line in _journal(books, period, with_unpaid=with_unpaid):
        balance_sats += line.change_sats
        channels_msat += line.channel_change_msat
        cells = line.cells | {"balance": str(balance_sats), "channel_balance_msat": str(channels_msat)}
        yield [cells[column] for column in columns]


def _journal(books: BooksPage, period: Period, *, with_unpaid: bool) -> Iterator[_Line]:
    def within(part: Period, first: Section, last: Section) -> Iterator[_Line]:
        return (line for line in _lines(books, first, last) if part.has(line.booked_s))

    if period.from_s is not None:
        earlier = within(Period(until_s=period.from_s), Section.PRUNED, Section.UNEXPLAINED)
        yield _opening(earlier, period.from_s)
    off_chain = sorted(within(period, Section.CHANNELS, Section.UNEXPLAINED), key=_time_s)
    yield from merge(within(period, Section.PRUNED, Section.REVERTED), off_chain, key=_time_s)
    if with_unpaid:
        yield from within(period, Section.UNPAID, Section.UNPAID)


def _time_s(line: _Line) -> int:
    return line.time_s


def _opening(earlier: Iterable[_Line], time_s: int) -> _Line:
    sats = msat = 0
    for line in earlier:
        sats += line.change_sats
        msat += line.channel_change_msat
    row = Row(kind=RowKind.OPENING, time_s=time_s, sats=sats, channel_msat=msat or None)
    return _Line(time_s, time_s, dict(zip(_ALL_COLUMNS, cells_of(row, 0, 0), strict=True)))


def _lines(books: BooksPage, first: Section, last: Section) -> Iterator[_Line]:
    groups = (group for group in books.groups if first <= group.section <= last)
    for group in sorted(groups, key=lambda group: (group.section, group.at_ms, group.number)):
        for cells in csv.DictReader(io.StringIO(books.header + group.lines, newline=""), restval=""):
            if group.height is not None:
                cells["confirmations"] = str(max(1, books.height - group.height + 1))
            time_s = time_of(cells["time"])
            was_spent_unseen = group.section is Section.UNCONFIRMED and not cells["time"]
            yield _Line(time_s, books.synced_s if was_spent_unseen else time_s, cells)
