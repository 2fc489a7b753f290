"""The books in groups of rows that change together, as a dashboard receives and keeps them."""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from heapq import merge

from assent._client.books.journal import Period, opening_row, sort_time_s
from assent._client.books.rows import Number, Row
from cluster.protocol.requests.service.books_payloads import BooksCursor
from cluster.protocol.requests.service.wallet_payloads import Payload

__all__ = ["BooksPage", "RowGroup", "Section", "journal_of"]


class Section(IntEnum):
    """The kinds of group. Rows of the same second are in this order."""

    PRUNED = 0
    BLOCK = 1
    UNCONFIRMED = 2
    REVERTED = 3
    CHANNELS = 4
    FORWARD = 5
    PENDING_FORWARDS = 6
    LIGHTNING = 7
    UNEXPLAINED = 8
    UNPAID = 9


class RowGroup(Payload, frozen=True):
    """Rows that replace the group with the same `section` and `number`. Groups are ordered by `at_ms` first."""

    section: Section
    number: Number
    rows: tuple[Row, ...]
    at_ms: Number = 0


class BooksPage(Payload, frozen=True):
    """The groups that may have changed since the reader's cursor. With `is_first`, no earlier group counts.

    The groups so far make up one state of the wallet only if `has_more` is False. `height` and `synced_s` are those
    of the wallet's last sync.
    """

    cursor: BooksCursor
    is_first: bool
    has_more: bool
    groups: tuple[RowGroup, ...] = ()
    height: Number = 0
    synced_s: Number = 0


def journal_of(books: BooksPage, period: Period, *, with_unpaid: bool) -> Iterator[Row]:
    """Yield what `journal` yields, from a page that has all groups."""
    groups = sorted(books.groups, key=lambda group: (group.section, group.at_ms, group.number))

    def within(part: Period, first: Section, last: Section) -> Iterator[Row]:
        for group in groups:
            if first <= group.section <= last:
                undated_s = books.synced_s if group.section is Section.UNCONFIRMED else 0
                yield from (
                    row for row in group.rows if part.has(undated_s if row.time_s is None else row.time_s)
                )

    if period.from_s is not None:
        earlier = within(Period(until_s=period.from_s), Section.PRUNED, Section.UNEXPLAINED)
        yield opening_row(earlier, period.from_s)
    off_chain = sorted(within(period, Section.CHANNELS, Section.UNEXPLAINED), key=sort_time_s)
    yield from merge(within(period, Section.PRUNED, Section.REVERTED), off_chain, key=sort_time_s)
    if with_unpaid:
        yield from within(period, Section.UNPAID, Section.UNPAID)
