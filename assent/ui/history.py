"""The wallet's whole history for the dashboard: search, the balance over time, and the CSV export.

All three come from the file that `assent export` writes, so they agree with it on every device.
"""

from __future__ import annotations

import csv
import hashlib
import io
import re
import threading
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from assent._client.books.cells import csv_line, escape, is_inert
from assent._client.books.export import Period
from assent._client.books.rows import RowKind
from assent.ui.services import Service, ask
from cluster.errors import ClusterError, PeerError
from cluster.protocol.requests.wallet_payloads import (
    MAX_LISTED,
    MAX_SATS,
    BooksPart,
    GetBooks,
    GetPayments,
    PaymentList,
)

__all__ = ["Direction", "Entry", "History", "balance_points", "entries_of", "export_books", "search"]

Direction = Literal["", "in", "out", "unpaid"]

PAGE = 50
_MAX_BOOKS_BYTES = 128 * 1024 * 1024
_MOST_POINTS = 240

_MOST_MOVED_SATS = 2**53
"""The largest sum that the page can show exactly."""

_FETCH_S = 300.0
"""After this long no further part is asked for, since a first device could send one byte at a time."""

_QUEUE_S = 5.0
"""How long a request waits for another's fetch. A browser opens only six connections, and Freeze needs one."""

_KEEP_S = 600.0
"""How long the entries are reused although the overview is unchanged, since an old label may have changed."""

_TRANSFERS = frozenset({RowKind.CHANNEL_OPEN, RowKind.CHANNEL_CLOSE, RowKind.LOOP_OUT})
_NOT_PAYMENTS = _TRANSFERS | {
    RowKind.RECEIVED,
    RowKind.OVERPAID,
    RowKind.LOOP_OUT_FEE,
    RowKind.FORWARD_FEE,
    RowKind.FORWARD_LOSS,
}

_APOSTROPHES = re.compile(r"(?:^|(?<=[;\t\r\n]))'")
_GROUPED = re.compile(r"[0-9]{1,3}([\s_,][0-9]{3})+")


class Entry(Struct, frozen=True):
    """One row of the books. `sats` is 0 and `unpaid_sats` is set if no money has moved.

    `reason` is `refused` or `expired` if the payment is known to have failed for that reason. `channel_sats` is what
    came or went through channels, which is in neither `sats` nor the balance, and `channel_fee_sats` what that cost.
    """

    at_s: int
    txid: str
    status: str
    kind: str
    sats: int
    balance_sats: int
    fee_sats: int = 0
    unpaid_sats: int | None = None
    payment_id: str = ""
    name: str = ""
    address: str = ""
    note: str = ""
    approvers: str = ""
    reason: str = ""
    channel_sats: int | None = None
    channel_fee_sats: int = 0

    @property
    def direction(self) -> Direction:
        """Whether money came in, went out, or did not move; "" if it only moved between coins and channels."""
        if self.kind in _TRANSFERS:
            return ""
        return (
            "unpaid"
            if self.unpaid_sats is not None
            else "in"
            if (self.channel_sats or self.sats) > 0
            else "out"
        )


@dataclass(frozen=True, slots=True)
class _Loaded:
    entries: Sequence[Entry]
    stamp: object
    at_s: float = field(default_factory=time.monotonic)


@dataclass(slots=True)
class History:
    """Keeps each wallet's entries in memory, so that a search reads no database."""

    service: Service
    _loaded: dict[str, _Loaded] = field(default_factory=dict)
    _loading: threading.Lock = field(default_factory=threading.Lock)

    def page(
        self, name: str, stamp: object, query: str, direction: Direction, period: Period, skip: int
    ) -> dict[str, object]:
        """Return one page of the entries that match, newest first, and the sums of all that do."""
        loaded = self._load(name, stamp)
        found = search(loaded.entries, query, direction, period)
        paid = [entry for entry in found if entry.direction]
        return {
            "entries": to_builtins(found[skip : skip + PAGE]),
            "count": len(found),
            "page_size": PAGE,
            "received_sats": sum(entry.sats for entry in paid if entry.sats > 0),
            "sent_sats": -sum(entry.sats for entry in paid if entry.sats < 0),
            "fee_sats": sum(entry.fee_sats + entry.channel_fee_sats for entry in found),
            "channel_received_sats": sum(max(0, entry.channel_sats or 0) for entry in found),
            "channel_sent_sats": -sum(min(0, entry.channel_sats or 0) for entry in found),
            "left_out": 0,
            "can_export": True,
        }

    def balances(self, name: str, stamp: object, from_s: int | None) -> dict[str, object]:
        """Return the balance over time, as pairs of Unix time and sats. It `is_old` if newer entries are missing."""
        loaded = self._load(name, stamp)
        return {
            "points": balance_points(loaded.entries, from_s, int(time.time())),
            "is_old": loaded.stamp != stamp,
        }

    def _load(self, name: str, stamp: object) -> _Loaded:
        """Return the entries, fetched anew if `stamp`, which changes with the wallet, has changed."""
        try:
            self._renew(name, stamp)
        except PeerError:
            if name not in self._loaded:
                raise
        return self._loaded[name]

    def _renew(self, name: str, stamp: object) -> None:
        if not self._loading.acquire(timeout=_QUEUE_S):
            raise PeerError("the history is still being fetched; try again", code="service-busy")
        try:
            known = self._loaded.get(name)
            if known is None or known.stamp != stamp or time.monotonic() - known.at_s > _KEEP_S:
                self._loaded[name] = self._fetch(name, stamp)
        finally:
            self._loading.release()

    def _fetch(self, name: str, stamp: object) -> _Loaded:
        books = _fetch_books(self.service, name, Period(), with_unpaid=True)
        return _Loaded(self._with_reasons(name, entries_of(books)), stamp)

    def _with_reasons(self, name: str, entries: list[Entry]) -> list[Entry]:
        """Add why the recent payments failed, which the books do not say."""
        reasons: dict[str, str] = {}
        if any(entry.status == "failed" for entry in entries):
            with suppress(ClusterError):
                listed = ask(self.service, name, GetPayments("", MAX_LISTED), PaymentList).payments
                reasons = {one.id: str(one.reason) for one in listed if one.reason in ("refused", "expired")}
        return [
            replace(one, reason=reasons.get(one.payment_id, "")) if one.status == "failed" else one
            for one in entries
        ]


def export_books(service: Service, name: str, period: Period, *, with_unpaid: bool) -> str:
    """Return the text of `assent export`, written anew so that a hostile first device gets no formula into it."""
    books = _fetch_books(service, name, period, with_unpaid=with_unpaid)
    try:
        rows = csv.reader(io.StringIO(books.lstrip("\ufeff"), newline=""))
        lines = (csv_line(cell if is_inert(cell) else escape(cell) for cell in row) for row in rows)
        return "\ufeff" + "".join(lines)
    except csv.Error:
        raise _malformed() from None


def _fetch_books(service: Service, name: str, period: Period, *, with_unpaid: bool) -> str:
    """Return the first device's export. Raise PeerError if its parts do not make up one file, or come too slowly."""
    file, deadline_s = bytearray(), time.monotonic() + _FETCH_S
    while True:
        part = ask(service, name, GetBooks(period.from_s, period.until_s, with_unpaid, len(file)), BooksPart)
        file += part.data
        if not part.data or len(file) >= min(part.size, _MAX_BOOKS_BYTES):
            break
        if time.monotonic() > deadline_s:
            raise PeerError("the first device sends the history too slowly; try again", code="service-busy")
    if hashlib.sha256(file).digest() != part.digest:
        raise PeerError("the history changed while it was fetched; try again", code="malformed-reply")
    return file.decode(errors="replace")


def entries_of(books: str) -> list[Entry]:
    """Parse the books into entries, newest first. Raise PeerError if they are malformed."""
    try:
        entries = [_entry(row) for row in csv.DictReader(io.StringIO(books.lstrip("\ufeff"), newline=""))]
    except (csv.Error, KeyError, TypeError, ValueError):
        raise _malformed() from None
    if (
        sum(
            abs(entry.sats) + abs(entry.channel_sats or 0) + entry.fee_sats + entry.channel_fee_sats
            for entry in entries
        )
        > _MOST_MOVED_SATS
    ):
        raise _malformed()
    # Blocks are not in the order of their times, and each balance follows from the row before it.
    latest_s, keys = 0, []
    for entry in entries:
        latest_s = latest_s if entry.unpaid_sats is not None else max(latest_s, entry.at_s)
        keys.append(latest_s if entry.unpaid_sats is None else entry.at_s)
    return [entries[at] for at in sorted(range(len(entries)), key=lambda at: (keys[at], at), reverse=True)]


def search(entries: Iterable[Entry], query: str, direction: Direction, period: Period) -> list[Entry]:
    """Return the entries that have every word of `query` in a name, note, address, id or amount."""
    words = [re.sub("[^0-9]", "", query)] if _GROUPED.fullmatch(query) else query.casefold().split()
    return [
        entry
        for entry in entries
        if direction in ("", entry.direction) and period.has(entry.at_s) and _has_words(entry, words)
    ]


def balance_points(entries: Sequence[Entry], from_s: int | None, now_s: int) -> list[tuple[int, int]]:
    """Return the balance at `from_s` or before the first entry, after the changes since, and now.

    Of changes that lie too close together for a chart, only the last is kept.
    """
    moved = [entry for entry in reversed(entries) if entry.unpaid_sats is None]
    if not moved:
        return []
    start_s = (
        min(next((entry.at_s for entry in moved if entry.at_s), now_s), now_s) if from_s is None else from_s
    )
    step_s, at_s = (now_s - start_s) // _MOST_POINTS + 1, 0
    opening, points = moved[0].balance_sats - moved[0].sats + moved[0].fee_sats, {}
    for entry in moved:
        at_s = min(max(at_s, entry.at_s), now_s)
        if at_s < start_s:
            opening = entry.balance_sats
        else:
            points[(at_s - start_s) // step_s] = at_s, entry.balance_sats
    steps = (start_s, opening), *points.values(), (now_s, moved[-1].balance_sats)
    return [(at_s, max(sats, 0)) for at_s, sats in steps]  # the page cannot write a negative amount


def _has_words(entry: Entry, words: Sequence[str]) -> bool:
    if not words:
        return True
    sats = abs(entry.unpaid_sats or entry.channel_sats or entry.sats)
    text = f"{entry.name} {entry.note} {entry.approvers}".casefold()
    ids = f"{entry.address.lower()} {entry.txid} {entry.payment_id}"
    amounts = (str(sats), f"{sats // 10**8}.{sats % 10**8:08d}".rstrip("0"))
    # A short word is part of many addresses and ids by chance.
    return all(
        word in text
        or (word.rstrip("0") if "." in word else word) in amounts
        or (len(word) > 5 and word in ids)
        for word in words
    )


def _malformed() -> PeerError:
    return PeerError("the first device sent a malformed history", code="malformed-reply")


def _sats(text: str, least: int = 0) -> int:
    if not least <= (sats := int(text)) <= MAX_SATS:
        raise ValueError("the amount is out of range")
    return sats


def _entry(row: dict[str, str]) -> Entry:
    def text(column: str) -> str:
        return _APOSTROPHES.sub("", row[column]) if "'" in row[column] else row[column]

    msat = None if row["kind"] in _TRANSFERS else row.get("channel_msat")
    return Entry(
        at_s=int(datetime.fromisoformat(row["time"]).timestamp()) if row["time"] else 0,
        txid=text("txid"),
        status=text("status"),
        kind=text("kind"),
        sats=_sats(row["sats"], -MAX_SATS),
        balance_sats=_sats(row["balance"], -MAX_SATS),
        fee_sats=_sats(row["fee"] or "0"),
        unpaid_sats=_sats(row["unpaid_sats"]) if row["unpaid_sats"] else None,
        payment_id="" if ":" in row["id"] or row["kind"] in _NOT_PAYMENTS else text("id"),
        channel_sats=_sats(str(int(msat) // 1000), -MAX_SATS) if msat else None,
        channel_fee_sats=_sats(str((int(row.get("channel_fee_msat") or 0) + 500) // 1000)),
        name=text("name"),
        address=text("address"),
        note=text("note"),
        approvers=text("approvers"),
    )
