"""The books of a node's wallets, each as far back as its policy looks.

Everything that a total rests on is read at a start: a snapshot lets those bookings stand. Where a new policy looks
further back than that, the whole chain is read once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import reduce

from msgspec import structs

from cluster.records.clocks import SpendsMoved
from cluster.records.journal import SignedRecord, read
from cluster.records.log import Body
from cluster.records.past import RecordLog, coin_mark, payee_mark
from cluster.records.sources import SpentUnheard
from policy.budget.book import Book
from policy.budget.bookings import Booking
from taproot import OutPoint

INTENT_MS = 31 * 86_400_000
"""So long every start knows what an intent was used for; after that the one coin that it names tells."""

Stands = Callable[[Booking], bool]
"""Whether a booking stands."""


@dataclass(frozen=True, slots=True)
class _Held:
    """A book that holds everything since then; its hours lie so far behind the policy's time."""

    book: Book
    since_ms: int
    ahead_ms: int


class Books:
    """What was signed away from each wallet of one node."""

    def __init__(self, chain: RecordLog) -> None:
        self._chain = chain
        self._bookings: dict[bytes, dict[bytes, Booking]] = {}
        self._unheard: dict[bytes, dict[bytes, Booking]] = {}
        self._since_ms: dict[bytes, int] = {}
        self._held: dict[bytes, _Held] = {}
        self._stands: dict[bytes, Stands] = {}
        self._moves: list[SpendsMoved] = []

    def add(self, kept: SignedRecord, wallet_id: bytes) -> None:
        """Count what may now be signed; the same spend counts once, whatever it is asked under."""
        booking = self._booking(kept)
        self._bookings.setdefault(wallet_id, {}).setdefault(booking.spend_id, booking)
        held = self._held.get(wallet_id)
        if held is not None:
            book = held.book.with_booking(_by_the_hour(booking, held.ahead_ms))
            self._held[wallet_id] = replace(held, book=book)

    def add_unheard(self, kept: SpentUnheard, wallet_id: bytes) -> None:
        """Count what others spent and this node never heard of; it is never put away."""
        booking = self._booking(kept)
        self._unheard.setdefault(wallet_id, {}).setdefault(booking.spend_id, booking)
        self._held.pop(wallet_id, None)

    def move(self, moved: SpendsMoved) -> None:
        """Count what was signed in doubt later, as the newest record says."""
        self._moves.append(moved)
        self._held.clear()
        for bookings in (*self._bookings.values(), *self._unheard.values()):
            bookings.update({spend_id: _moved(booking, moved) for spend_id, booking in bookings.items()})
        # What was put away moves too, and may lie beyond the time since when everything is held.
        for wallet_id, since_ms in self._since_ms.items():
            if moved.by_ms and moved.since_ms <= since_ms <= moved.until_ms:
                self._since_ms[wallet_id] = since_ms + moved.by_ms

    def _booking(self, kept: Body) -> Booking:
        """What a record counts, and when."""
        return reduce(_moved, self._moves, _booking(kept))

    def of(self, wallet_id: bytes, since_ms: int, ahead_ms: int = 0) -> Book:
        """The book of a wallet, for windows that begin at this time or later; the hour is `ahead_ms` behind it."""
        held = self._held.get(wallet_id)
        if held is None or since_ms < held.since_ms or ahead_ms != held.ahead_ms:
            bookings: Mapping[bytes, Booking] = self._bookings.get(wallet_id, {})
            if max(since_ms, 0) < self._since_ms.get(wallet_id, 0):
                bookings = {**bookings, **dict(self._read(wallet_id, since_ms))}
            bookings = {**bookings, **self._unheard.get(wallet_id, {})}
            in_order = sorted(bookings.values(), key=lambda booking: booking.at_ms)
            by_the_hour = (_by_the_hour(booking, ahead_ms) for booking in in_order)
            book = Book.of(by_the_hour, older=_Older(self._chain, wallet_id))
            held = self._held[wallet_id] = _Held(book, since_ms, ahead_ms)
        return held.book

    def _read(self, wallet_id: bytes, since_ms: int) -> Iterator[tuple[bytes, Booking]]:
        """Everything since then, out of the whole chain; of one spend the first booking comes last, and stays."""
        for record in self._chain.signed(wallet_id):
            booking = self._booking(read(record))
            if booking.at_ms < since_ms:
                return
            yield booking.spend_id, booking

    # Snapshots.

    def choose(
        self, looks_back_to: Callable[[bytes], int], grants: frozenset[bytes], now_ms: int
    ) -> dict[bytes, int]:
        """Find what the next snapshot lets stand; since when that is everything, for each wallet.

        All that the policy's windows can see, all under these grants or a late intent, and the newest.
        """
        since = {
            wallet_id: max(self._since_ms.get(wallet_id, 0), looks_back_to(wallet_id))
            for wallet_id in self._bookings
        }

        def stands(wallet_id: bytes) -> Stands:
            newest = max(self._bookings[wallet_id].values(), key=lambda booking: booking.at_ms)
            return lambda booking: (
                booking.at_ms >= min(since[wallet_id], newest.at_ms)
                or booking.grant in grants
                or (bool(booking.intent) and booking.at_ms >= now_ms - INTENT_MS)
            )

        self._stands = {wallet_id: stands(wallet_id) for wallet_id in self._bookings}
        return since

    def needs(self, kept: SignedRecord, wallet_id: bytes) -> bool:
        """Whether a start must read a booking."""
        return wallet_id in self._stands and self._stands[wallet_id](self._booking(kept))

    def put_away(self, since: Iterable[tuple[bytes, int]]) -> None:
        """Keep what stands; when records are read again, nothing else is among them."""
        self._since_ms.update(since)
        for wallet_id, stands in self._stands.items():
            kept = {i: booking for i, booking in self._bookings[wallet_id].items() if stands(booking)}
            self._bookings[wallet_id] = kept
            held = self._held.get(wallet_id)
            if held is not None and held.book.size > 2 * len(kept):
                del self._held[wallet_id]
        self._stands = {}


class _Older:
    """Finds the old bookings of a wallet in its chain (`policy.budget.older.Older`)."""

    def __init__(self, chain: RecordLog, wallet_id: bytes) -> None:
        self._chain = chain
        self._wallet_id = wallet_id

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return self._find(coin_mark(self._wallet_id, outpoint.txid, outpoint.vout))

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return self._find(payee_mark(self._wallet_id, script_pubkey))

    def _find(self, mark: bytes) -> Iterator[Booking]:
        return (_booking(read(record)) for record in self._chain.find(mark))


def _moved(booking: Booking, moved: SpendsMoved) -> Booking:
    if moved.by_ms and moved.since_ms <= booking.at_ms <= moved.until_ms:
        return structs.replace(booking, at_ms=booking.at_ms + moved.by_ms)
    return booking


def _by_the_hour(booking: Booking, ahead_ms: int) -> Booking:
    return structs.replace(booking, at_ms=booking.at_ms - ahead_ms) if ahead_ms else booking


def _booking(kept: Body) -> Booking:
    if isinstance(kept, SpentUnheard):
        coins = tuple(OutPoint(txid, vout) for txid, vout in kept.outpoints)
        return Booking(
            kept.txid,
            kept.budget_ms,
            kept.leaving_sats,
            coins,
            kept.fee_sats,
            kept.payments,
            height=kept.height,
            by_others=True,
        )
    assert isinstance(kept, SignedRecord)  # nothing else has these marks
    return Booking(
        kept.spend_id,
        kept.budget_ms,
        kept.leaving_sats,
        tuple(OutPoint(txid, vout) for txid, vout in kept.outpoints),
        kept.fee_sats,
        kept.payments,
        kept.initiator,
        kept.height,
        kept.grant,
        kept.intent,
    )
