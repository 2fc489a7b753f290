"""The wallet's whole history for the dashboard: search, the balance over time, and the CSV export.

All three come from the rows that `assent export` writes, so they agree with it on every device.
"""

from __future__ import annotations

import csv
import hashlib
import io
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from msgspec import to_builtins
from msgspec.structs import replace

from assent._client.books.cells import csv_line, escape, is_inert
from assent._client.books.export import Period
from assent._client.store_gate import NOT_PAID
from assent.ui.entries import MAX_BOOKS_BYTES, Direction, Entry, malformed
from assent.ui.kept_export import export_rows
from assent.ui.kept_rows import KeptRows
from assent.ui.services import Service, ask
from assent.ui.timeline import Timeline
from cluster.errors import ClusterError, PeerError
from cluster.protocol.messages.codec import decode
from cluster.protocol.requests.books_pages import BooksPage, BooksPart, GetBooks
from cluster.protocol.requests.wallet_payloads import (
    MAX_LISTED,
    GetPayments,
    PaymentList,
)
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["History"]

PAGE = 50

_FETCH_S = 300.0
"""After this long no further part is asked for, since a first device could send one byte at a time."""

_QUEUE_S = 5.0
"""How long a request waits for another's fetch. A browser opens only six connections, and Freeze needs one."""

_KEEP_S = 10.0
"""How long the entries are reused although the overview is unchanged, since an old label may have changed."""


@dataclass(frozen=True, slots=True)
class _Loaded:
    timeline: Timeline
    reasons: dict[str, str]
    stamp: object
    until_s: float
    is_unconfirmed: bool

    def shown(self, entry: Entry) -> Entry:
        if self.is_unconfirmed and entry.unpaid_sats is not None and entry.status in NOT_PAID:
            return replace(entry, status="cancelling")
        reason = self.reasons.get(entry.payment_id, "") if entry.status == "failed" else ""
        return replace(entry, reason=reason)


class _Reader:
    """Fetches what has changed in one wallet's books. After a failure it continues with the page that failed."""

    def __init__(self, service: Service, name: str) -> None:
        self._service = service
        self._name = name
        self._cursor = b""
        self._rows = KeptRows()
        self._reasons: dict[str, str] = {}
        self._lacks_reasons = False
        self._is_unconfirmed = False
        self._last_page: BooksPage | None = None

    def read(self, stamp: object) -> _Loaded:
        deadline_s = time.monotonic() + _FETCH_S
        timeline = None
        while timeline is None:
            timeline = self._take_page(self._fetch_page(deadline_s))
        if self._lacks_reasons and not self._is_unconfirmed:
            self._fetch_reasons()
        until_s = time.monotonic() + _KEEP_S
        return _Loaded(timeline, self._reasons, stamp, until_s, self._is_unconfirmed)

    def books(self, period: Period, *, with_unpaid: bool) -> BooksPage | bytes:
        """Return all current groups as one page, or the export itself if it must wait for the state store."""
        deadline_s = time.monotonic() + _FETCH_S
        while True:
            if self._take_page(self._fetch_page(deadline_s)) is not None and self._last_page is not None:
                if with_unpaid and self._is_unconfirmed:
                    export = GetBooks(period.from_s, period.until_s, with_unpaid)
                    return _fetch(self._service, self._name, export, deadline_s)[0]
                return replace(self._last_page, groups=self._rows.groups())

    def _fetch_page(self, deadline_s: float) -> bytes:
        wish = GetBooks(None, None, with_unpaid=True, cursor=self._cursor)
        file, last = _fetch(self._service, self._name, wish, deadline_s)
        self._is_unconfirmed = last.is_unconfirmed
        return file

    def _take_page(self, file: bytes) -> Timeline | None:
        try:
            page = decode(file, BooksPage)
        except ValueError:
            raise malformed() from None
        if page.is_first or not self._cursor:
            self._rows = KeptRows()
        self._cursor = b""  # a page that fails halfway must lead to a new start
        self._note_failed(self._rows.take(page))
        timeline = None if page.has_more else self._rows.timeline()
        self._cursor = page.cursor
        self._last_page = page
        return timeline

    def _note_failed(self, entries: Iterable[Entry]) -> None:
        self._lacks_reasons |= any(entry.status == "failed" for entry in entries)

    def _fetch_reasons(self) -> None:
        """Learn why the recent payments failed, which the books do not say."""
        with suppress(ClusterError):
            listed = ask(self._service, self._name, GetPayments("", MAX_LISTED), PaymentList).payments
            self._reasons = {it.id: str(it.reason) for it in listed if it.reason in ("refused", "expired")}
            self._lacks_reasons = False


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
        """Return the text of `assent export`, written anew so that a hostile first device gets no formula into it."""
        with self._reader(name) as reader:
            books = reader.books(period, with_unpaid=with_unpaid)
        if isinstance(books, bytes):
            text = books.decode(errors="replace").lstrip("\ufeff")
            return _inert_csv(csv.reader(io.StringIO(text, newline="")))
        has_channels = is_channel_wallet(self.service.wallet(name).charter)
        return _inert_csv(export_rows(books, period, with_unpaid=with_unpaid, has_channels=has_channels))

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


def _inert_csv(rows: Iterable[list[str]]) -> str:
    try:
        lines = (csv_line(cell if is_inert(cell) else escape(cell) for cell in row) for row in rows)
        return "\ufeff" + "".join(lines)
    except (csv.Error, KeyError, ValueError):
        raise malformed() from None


def _fetch(service: Service, name: str, wish: GetBooks, deadline_s: float) -> tuple[bytes, BooksPart]:
    """Return a file and its last part. Raise PeerError if its parts do not match, or come too slowly."""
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
    return bytes(file), part
