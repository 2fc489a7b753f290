"""The spending history of a node's wallets, loaded as far back as each policy's budget windows reach.

A booking is the entry for one signed spend, and a book is a wallet's ledger of bookings. Snapshots retain every
booking that a budget total depends on, so start-up replays those. If a new policy looks further back, the older
bookings are read from the record log once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from copy import copy
from dataclasses import dataclass, replace
from functools import reduce

from msgspec import structs

from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, coin_mark, payee_mark
from cluster.protocol.records.signer.clocks import SpendsMoved
from cluster.protocol.records.signer.sources import UnrequestedSpend
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Holders
from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.judging.facts import EarlierThreshold
from taproot import OutPoint

INTENT_MS = 31 * 86_400_000
"""How long snapshots retain a spend made under a signed payment intent. Older ones are looked up by outpoint."""

Retains = Callable[[Booking], bool]
"""A predicate that is True for each booking (entry for a signed spend) that a snapshot must retain."""


@dataclass(frozen=True, slots=True)
class _CachedBook:
    """A cached ledger of a wallet's spends since `since_ms`. Its dates have `ahead_ms` subtracted."""

    book: Book
    since_ms: int
    ahead_ms: int


class Books:
    """The spends that count against the budgets of each of a node's wallets."""

    def __init__(self, chain: RecordLog) -> None:
        self._log = chain
        self._bookings: dict[bytes, dict[bytes, Booking]] = {}
        self._unrequested: dict[bytes, dict[bytes, Booking]] = {}
        self._since_ms: dict[bytes, int] = {}
        self._cached: dict[bytes, _CachedBook] = {}
        self._retains: dict[bytes, Retains] = {}
        self._moves: list[SpendsMoved] = []
        self._last_before: dict[bytes, dict[bytes, Booking]] = {}

    def add(self, record: SignedRecord, wallet_id: bytes) -> None:
        """Charge a signed spend to the wallet's budgets, once only, however many requests there are for it."""
        if record.is_proof:
            return
        booking = self._booking(record)
        self._bookings.setdefault(wallet_id, {}).setdefault(booking.spend_id, booking)
        cached = self._cached.get(wallet_id)
        if cached is not None:
            book = cached.book.with_booking(_in_wall_time(booking, cached.ahead_ms))
            self._cached[wallet_id] = replace(cached, book=book)

    def add_unheard(self, record: UnrequestedSpend, wallet_id: bytes) -> None:
        """Charge the budgets for a spend seen on chain but never requested here. The entry stays in memory."""
        booking = self._booking(record)
        self._unrequested.setdefault(wallet_id, {}).setdefault(booking.spend_id, booking)
        self._cached.pop(wallet_id, None)

    def move(self, moved: SpendsMoved) -> None:
        """Correct the dates of spends signed while the system time was untrusted, now that it is confirmed."""
        self._moves.append(moved)
        self._cached.clear()
        for bookings in (*self._bookings.values(), *self._unrequested.values(), *self._last_before.values()):
            bookings.update({spend_id: _moved(booking, moved) for spend_id, booking in bookings.items()})
        # Archived bookings move too, and may now lie after the time from which all bookings are in memory.
        for wallet_id, since_ms in self._since_ms.items():
            if moved.by_ms and moved.since_ms <= since_ms <= moved.until_ms:
                self._since_ms[wallet_id] = since_ms + moved.by_ms

    def after(self, moved: SpendsMoved) -> Books:
        """Return a copy to which `move` was applied."""
        books = copy(self)
        books._bookings = {key: dict(spends) for key, spends in self._bookings.items()}
        books._unrequested = {key: dict(spends) for key, spends in self._unrequested.items()}
        books._last_before = {key: dict(spends) for key, spends in self._last_before.items()}
        books._since_ms = dict(self._since_ms)
        books._moves = list(self._moves)
        books._cached = {}
        books.move(moved)
        return books

    def note_resharing(self, wallet_id: bytes, link: bytes) -> None:
        """Remember a wallet's newest spend when the encoded share link `link` is first stored."""
        if link not in self._last_before:
            spends = (
                *self._bookings.get(wallet_id, {}).values(),
                *self._unrequested.get(wallet_id, {}).values(),
            )
            newest = max(spends, key=lambda booking: booking.at_ms, default=None)
            self._last_before[link] = {} if newest is None else {newest.spend_id: newest}

    def earlier_thresholds(self, holders: Holders | None, ahead_ms: int) -> tuple[EarlierThreshold, ...]:
        """Return the thresholds that a wallet had before it got these holders, if a spend was booked by then."""
        return tuple(
            EarlierThreshold(t, n, last.at_ms - ahead_ms)
            for t, n, link in (() if holders is None else holders.earlier)
            for last in self._last_before.get(link, {}).values()
        )

    def _booking(self, record: Body) -> Booking:
        """Return the ledger entry for a record's spend, with its time shifted by any later clock corrections."""
        return reduce(_moved, self._moves, _booking(record))

    def of(self, wallet_id: bytes, since_ms: int, ahead_ms: int = 0) -> Book:
        """Return a wallet's ledger of spends since `since_ms`. Each date is moved earlier by `ahead_ms`."""
        cached = self._cached.get(wallet_id)
        if cached is None or since_ms < cached.since_ms or ahead_ms != cached.ahead_ms:
            bookings: Mapping[bytes, Booking] = self._bookings.get(wallet_id, {})
            if max(since_ms, 0) < self._since_ms.get(wallet_id, 0):
                bookings = {**bookings, **dict(self._read_since(wallet_id, since_ms))}
            bookings = {**bookings, **self._unrequested.get(wallet_id, {})}
            in_order = sorted(bookings.values(), key=lambda booking: booking.at_ms)
            in_wall_time = (_in_wall_time(booking, ahead_ms) for booking in in_order)
            book = Book.of(in_wall_time, older=_Older(self._log, wallet_id))
            cached = self._cached[wallet_id] = _CachedBook(book, since_ms, ahead_ms)
        return cached.book

    def _read_since(self, wallet_id: bytes, since_ms: int) -> Iterator[tuple[bytes, Booking]]:
        """Yield (spend id, booking) for each spend in the record log since `since_ms`, newest first."""
        for record in self._log.signed(wallet_id):
            entry = read(record)
            if isinstance(entry, SignedRecord) and entry.is_proof:
                continue
            booking = self._booking(entry)
            if booking.at_ms < since_ms:
                return
            yield booking.spend_id, booking

    # Snapshots.

    def choose(
        self, looks_back_to: Callable[[bytes], int], grants: frozenset[bytes], now_ms: int
    ) -> dict[bytes, int]:
        """Decide which signed spends stay in memory when old log records are next archived.

        Return, per wallet, the time since which all spends stay, which covers the budget windows. The newest
        spend also stays, as does any made under `grants` (pre-approvals) or a recent payment intent (signed
        payee list).
        """
        since = {
            wallet_id: max(self._since_ms.get(wallet_id, 0), looks_back_to(wallet_id))
            for wallet_id in self._bookings
        }

        def stands(wallet_id: bytes) -> Retains:
            newest = max(self._bookings[wallet_id].values(), key=lambda booking: booking.at_ms)
            return lambda booking: (
                booking.at_ms >= min(since[wallet_id], newest.at_ms)
                or booking.grant in grants
                or (bool(booking.intent) and booking.at_ms >= now_ms - INTENT_MS)
            )

        self._retains = {wallet_id: stands(wallet_id) for wallet_id in self._bookings}
        return since

    def needs(self, record: SignedRecord, wallet_id: bytes) -> bool:
        """Return True if the next snapshot must retain this signed spend, so that start-up replays it."""
        retains = None if record.is_proof else self._retains.get(wallet_id)
        return retains is not None and retains(self._booking(record))

    def put_away(self, since: Iterable[tuple[bytes, int]]) -> None:
        """Free the memory of archived spends. `since` gives, per wallet, the time since which all spends stay."""
        self._since_ms.update(since)
        for wallet_id, retains in self._retains.items():
            retained = {i: booking for i, booking in self._bookings[wallet_id].items() if retains(booking)}
            self._bookings[wallet_id] = retained
            cached = self._cached.get(wallet_id)
            if cached is not None and cached.book.size > 2 * len(retained):
                del self._cached[wallet_id]
        self._retains = {}


class _Older:
    """Looks up a wallet's old signed spends in the record log (implements `policy.budget.book.Older`)."""

    def __init__(self, chain: RecordLog, wallet_id: bytes) -> None:
        self._log = chain
        self._wallet_id = wallet_id

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return self._find(coin_mark(self._wallet_id, outpoint.txid, outpoint.vout))

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return self._find(payee_mark(self._wallet_id, script_pubkey))

    def _find(self, mark: bytes) -> Iterator[Booking]:
        return (_booking(read(record)) for record in self._log.find(mark))


def _moved(booking: Booking, moved: SpendsMoved) -> Booking:
    if moved.by_ms and moved.since_ms <= booking.at_ms <= moved.until_ms:
        return structs.replace(booking, at_ms=booking.at_ms + moved.by_ms)
    return booking


def _in_wall_time(booking: Booking, ahead_ms: int) -> Booking:
    return structs.replace(booking, at_ms=booking.at_ms - ahead_ms) if ahead_ms else booking


def _booking(record: Body) -> Booking:
    if isinstance(record, UnrequestedSpend):
        coins = tuple(OutPoint(txid, vout) for txid, vout in record.outpoints)
        return Booking(
            record.txid,
            record.budget_ms,
            record.leaving_sats,
            coins,
            record.fee_sats,
            record.payments,
            height=record.height,
            by_others=True,
        )
    assert isinstance(record, SignedRecord)  # only signed records have these marks
    return Booking(
        record.spend_id,
        record.budget_ms,
        record.leaving_sats,
        tuple(OutPoint(txid, vout) for txid, vout in record.outpoints),
        record.fee_sats,
        record.payments,
        record.initiator,
        record.height,
        record.grant,
        record.intent,
        asked=record.asked,
    )
