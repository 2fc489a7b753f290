"""Keeps the groups of rows that the first device has sent, and puts them in the order of the export."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from assent._client.books.groups import BooksPage, RowGroup, Section
from assent.ui.entries import MAX_BOOKS_BYTES, Entry, entry_of, malformed
from assent.ui.timeline import Timeline
from cluster.protocol.messages.codec import encode

__all__ = ["KeptRows"]

_Key = tuple[Section, int]
_LEAST_ROW_BYTES = 100


class _Row(NamedTuple):
    """An entry with what decides its place. On the chain, `time_s` is the latest time up to this row."""

    time_s: int
    section: Section
    at_ms: int
    number: int
    line: int
    entry: Entry


class _Group(NamedTuple):
    sent: RowGroup | None
    size: int
    rows: list[_Row]


_EMPTY = _Group(None, 0, [])


class KeptRows:
    """One wallet's rows. An update costs as much as the rows from its oldest change on."""

    def __init__(self) -> None:
        self._groups: dict[_Key, _Group] = {}
        self._size = 0
        self._replaced: dict[_Key, _Group] = {}
        """The groups of `_timeline` that have changed since."""
        self._chain: list[_Row] = []
        self._ordered: list[_Row] = []
        self._timeline = Timeline()

    def take(self, page: BooksPage) -> None:
        """Store a page. Raise PeerError if the books become too large."""
        for group in page.groups:
            self._take(group)

    def groups(self) -> tuple[RowGroup, ...]:
        """Return the groups that have rows, as they were sent."""
        return tuple(group.sent for group in self._groups.values() if group.sent is not None)

    def timeline(self) -> Timeline:
        """Return all entries with their balances. Raise PeerError if their sums are impossible."""
        removed = [row for group in self._replaced.values() for row in group.rows if not _is_on_chain(row)]
        new = [row for key in self._replaced for row in self._groups.get(key, _EMPTY).rows]
        added = [row for row in new if not _is_on_chain(row)]
        if keys := [key for key in self._replaced if key[0] <= Section.UNCONFIRMED]:
            start = bisect_left(self._chain, min(keys), key=_key)
            removed += self._chain[start:]
            self._reorder_chain(start, filter(_is_on_chain, new))
            added += self._chain[start:]
        self._replaced = {}
        if removed or added:
            gone = set(map(_place, removed))
            start = bisect_left(self._ordered, min(map(_place, removed + added)), key=_place)
            kept = [row for row in self._ordered[start:] if _place(row) not in gone]
            self._ordered[start:] = sorted(kept + added, key=_place)
            self._timeline = self._timeline.continued(start, self._with_balances(start))
        return self._timeline

    def _take(self, sent: RowGroup) -> None:
        key = sent.section, sent.number
        old = self._groups.get(key, _EMPTY)
        kept = sent if sent.rows else None
        if kept == old.sent:
            return
        size = max(len(encode(sent)), _LEAST_ROW_BYTES * (1 + len(sent.rows)))
        self._size += size - old.size
        if self._size > 2 * MAX_BOOKS_BYTES:
            raise malformed()
        rows = [
            _Row(entry.at_s, sent.section, sent.at_ms, sent.number, line, entry)
            for line, entry in enumerate(map(entry_of, sent.rows))
        ]
        self._replaced.setdefault(key, old)
        self._groups[key] = _Group(kept, size, rows)

    def _reorder_chain(self, start: int, new: Iterable[_Row]) -> None:
        """Blocks are not in the order of their times, and each balance follows from the row before it."""
        kept = [row for row in self._chain[start:] if _key(row) not in self._replaced]
        del self._chain[start:]
        latest_s = self._chain[-1].time_s if self._chain else 0
        for row in sorted([*kept, *new], key=_key):
            latest_s = max(latest_s, row.entry.at_s)
            self._chain.append(row._replace(time_s=latest_s))

    def _with_balances(self, start: int) -> Iterator[Entry]:
        balance_sats = self._timeline.entries[start - 1].balance_sats if start else 0
        for row in self._ordered[start:]:
            balance_sats += row.entry.sats - row.entry.fee_sats
            yield replace(row.entry, balance_sats=balance_sats)


def _is_on_chain(row: _Row) -> bool:
    return row.section <= Section.UNCONFIRMED


def _key(row: _Row) -> _Key:
    return row.section, row.number


def _place(row: _Row) -> tuple[int, ...]:
    return row[:5]
