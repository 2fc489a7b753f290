"""The wallet's whole history for the dashboard: search, the balance over time, and the CSV export.

All three come from the rows that `assent export` writes, so they agree with it on every device.
"""

from __future__ import annotations

import hashlib
import threading
import time
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import to_builtins
from msgspec.structs import replace

from assent._client.books.export import Period, csv_of
from assent._client.books.groups import BooksPage, RowGroup, Section, journal_of
from assent._client.store_gate import NOT_PAID
from assent.ui.entries import MAX_BOOKS_BYTES, Direction, Entry, entry_of, malformed
from assent.ui.services import Service, ask
from assent.ui.timeline import Timeline
from cluster.errors import PeerError
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.books_payloads import BooksPart, GetBooks
from cluster.protocol.requests.service.payment_stages import Stage
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["History"]

PAGE = 50

_FETCH_S = 300.0
"""After this long no further part is asked for, since a first device could send one byte at a time."""

_QUEUE_S = 5.0
"""How long a request waits for another's fetch. A browser opens only six connections, and Freeze needs one."""

_KEEP_S = 10.0
"""How long the entries are reused although the overview is unchanged, since an old label may have changed."""

_Key = tuple[Section, int]
_LEAST_ROW_BYTES = 100


@dataclass(frozen=True, slots=True)
class _Loaded:
    timeline: Timeline
    stamp: object
    until_s: float
    is_unconfirmed: bool

    def shown(self, entry: Entry) -> Entry:
        if self.is_unconfirmed and entry.unpaid_sats is not None and entry.status in NOT_PAID:
            return replace(entry, status="cancelling", stage=Stage.CANCELLING)
        return entry


class _Reader:
    """Fetches what has changed in one wallet's books. After a failure it continues with the page that failed."""

    def __init__(self, service: Service, name: str) -> None:
        self._service = service
        self._name = name
        self._cursor = b""
        self._rows = KeptRows()

    def read(self, stamp: object) -> _Loaded:
        _, is_unconfirmed = self._catch_up(needs_store=False)
        return _Loaded(self._rows.timeline(), stamp, time.monotonic() + _KEEP_S, is_unconfirmed)

    def books(self, *, needs_store: bool) -> BooksPage:
        """Return all current groups as one page."""
        page, _ = self._catch_up(needs_store=needs_store)
        return replace(page, groups=self._rows.groups())

    def _catch_up(self, *, needs_store: bool) -> tuple[BooksPage, bool]:
        """Return the last page, and True if the state store has not confirmed it."""
        deadline_s = time.monotonic() + _FETCH_S
        while True:
            page, last = _fetch(self._service, self._name, GetBooks(self._cursor, needs_store), deadline_s)
            self._take(page)
            if not page.has_more:
                return page, last.is_unconfirmed

    def _take(self, page: BooksPage) -> None:
        if page.is_first or not self._cursor:
            self._rows = KeptRows()
        self._cursor = b""  # a page that fails halfway must lead to a new start
        self._rows.take(page)
        if not page.has_more:
            self._rows.timeline()  # this checks the sums
        self._cursor = page.cursor


@dataclass(slots=True)
class History:
    """Keeps each wallet's entries in memory, so that a search reads no database."""

    service: Service
    _loaded: dict[str, _Loaded] = field(default_factory=dict)
    _readers: dict[str, _Reader] = field(default_factory=dict)
    _loading: threading.Lock = field(default_factory=threading.Lock)

    def page(
        self, name: str, stamp: object, query: str, direction: Direction, period: Period, skip: int
    ) -> dict[str, object]:
        """Return one page of the entries that match, newest first, and the sums of all that do."""
        loaded = self._load(name, stamp)
        matches, totals = loaded.timeline.matching(query, direction, period)
        return {
            "entries": to_builtins([loaded.shown(entry) for entry in matches[skip : skip + PAGE]]),
            "count": len(matches),
            "page_size": PAGE,
            **totals._asdict(),
            "left_out": 0,
            "can_export": True,
        }

    def balances(self, name: str, stamp: object, from_s: int | None) -> dict[str, object]:
        """Return the balance over time, as pairs of Unix time and sats. It `is_old` if newer entries are missing."""
        loaded = self._load(name, stamp)
        return {
            "points": loaded.timeline.balance_points(from_s, int(time.time())),
            "is_old": loaded.stamp != stamp,
        }

    def export(self, name: str, period: Period, *, with_unpaid: bool) -> str:
        """Return the text of `assent export`. It calls a payment unpaid only if the state store confirms that."""
        with self._reader(name) as reader:
            books = reader.books(needs_store=with_unpaid)
        rows = journal_of(books, period, with_unpaid=with_unpaid)
        has_channels = is_channel_wallet(self.service.wallet(name).charter)
        return "".join(csv_of(rows, books.height, has_channels=has_channels))

    def _load(self, name: str, stamp: object) -> _Loaded:
        """Return the entries, brought up to date if `stamp`, which changes with the wallet, has changed."""
        try:
            self._renew(name, stamp)
        except PeerError:
            if name not in self._loaded:
                raise
        return self._loaded[name]

    def _renew(self, name: str, stamp: object) -> None:
        with self._reader(name) as reader:
            known = self._loaded.get(name)
            if known is None or known.stamp != stamp or time.monotonic() > known.until_s:
                self._loaded[name] = reader.read(stamp)

    @contextmanager
    def _reader(self, name: str) -> Iterator[_Reader]:
        if not self._loading.acquire(timeout=_QUEUE_S):
            raise PeerError("the history is still being fetched; try again", code="service-busy")
        try:
            yield self._readers.setdefault(name, _Reader(self.service, name))
        finally:
            self._loading.release()


def _fetch(service: Service, name: str, wish: GetBooks, deadline_s: float) -> tuple[BooksPage, BooksPart]:
    """Return a page and its last part. Raise PeerError if it is malformed, or its parts come too slowly."""
    file = bytearray()
    while True:
        if time.monotonic() > deadline_s:
            raise PeerError("the first device sends the history too slowly; try again", code="service-busy")
        part = ask(service, name, replace(wish, offset=len(file)), BooksPart)
        file += part.data
        if not part.data or len(file) >= min(part.size, MAX_BOOKS_BYTES):
            break
    if hashlib.sha256(file).digest() != part.digest:
        raise PeerError("the history changed while it was fetched; try again", code="malformed-reply")
    try:
        return decode(bytes(file), BooksPage), part
    except ValueError:
        raise malformed() from None


# Keeps the groups of rows that the first device has sent, and puts them in the order of the export.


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
