"""The book of budgets: what this node has signed away, never refilled by a timeout, an edit or a restart.

A spend once signed may confirm at any time, so its booking stays. Two spends that share a coin can never both
confirm; so that a replacement (a higher fee) is not paid for twice, each booking stands under exactly one of its
outpoints, and a total counts the largest booking under each. No total is below the truth: spends that can all
confirm share no coin, so they stand under different outpoints and each is counted in full. That holds for the whole
wallet as for any part of it (a recipient, who asked, a grant), since a part is only fewer spends.

A book may leave old spends out: then it answers for windows that begin late enough, and for grants and intents of which
it holds all. Whether somebody was paid before, and what a spend replaces, it looks up (`policy.budget.older`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

from policy.budget.bookings import WALLET, Booked, Booking, Scope, Usage
from policy.budget.ledger import Ledger
from policy.budget.older import NOTHING_OLDER, Older
from policy.budget.series import Series
from taproot import OutPoint


@dataclass(frozen=True, slots=True, eq=False)
class Book:
    """All bookings in the order of the policy clock.

    `exhausted_since_ms` is set on a recovered node, which cannot know what it signed before: every window counts as
    full until it begins after that. Books are values: one with a booking more is another book. They share one ledger,
    of which each knows its own length. `older` finds what was booked before the first of them. `supposed` is a spend
    that nobody made (`supposing`).
    """

    exhausted_since_ms: int | None = None
    _ledger: Ledger = field(default_factory=Ledger, repr=False)
    size: int = 0
    older: Older = field(default=NOTHING_OLDER, repr=False)
    rebuilt_at_ms: int | None = None
    supposed: Booking | None = None

    @classmethod
    def of(
        cls,
        bookings: Iterable[Booking],
        exhausted_since_ms: int | None = None,
        older: Older = NOTHING_OLDER,
    ) -> Book:
        """The book of these bookings, in this order."""
        ledger = Ledger()
        for booking in bookings:
            ledger.add(booking)
        return cls(exhausted_since_ms, ledger, ledger.length, older)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Book):
            return NotImplemented
        parts = (self.size, self.exhausted_since_ms, self.supposed)
        alike = parts == (other.size, other.exhausted_since_ms, other.supposed)
        return alike and (self._ledger is other._ledger or self.entries == other.entries)

    def __hash__(self) -> int:
        return hash((self.size, self.exhausted_since_ms))

    @property
    def entries(self) -> tuple[Booked, ...]:
        """Every booking with the outpoint it stands under."""
        return tuple(self._ledger.booked(position) for position in range(self.size))

    def with_booking(self, booking: Booking) -> Book:
        """The book with one more spend; the same book when the spend id is booked already.

        A spend that conflicts with earlier ones stands under the outpoint of the newest of those. A time before
        the last booking counts as that time: the policy clock never runs backwards.
        """
        if self.holds(booking.spend_id):
            return self
        ledger = self._youngest()
        ledger.add(booking)
        return replace(self, _ledger=ledger, size=ledger.length)

    def supposing(self, booking: Booking) -> Book:
        """The book as it would be after one spend more, of coins that no other uses.

        The ledger never hears of it: else every book that shares it would have to copy it.
        """
        return replace(self, supposed=booking)

    def _more(self, usage: Usage, booking: Booking, start_ms: int, scope: Scope) -> Usage:
        """A usage with this booking, and the supposed one beside it."""
        one = self.supposed
        if one is None or one.at_ms < start_ms or not scope.holds(one):
            return usage
        return Usage(
            usage.sum_sats + scope.cost_sats(one),
            usage.count + 1,
            usage.fees_sats + one.fee_sats,
            usage.recipients + len(one.paid_sats.keys() - booking.paid_sats.keys()),
        )

    def _youngest(self) -> Ledger:
        """The ledger, ending where this book ends; one of its own when others have gone on in the shared one."""
        if self._ledger.length != self.size:
            object.__setattr__(self, "_ledger", Ledger.of(self.entries))
        return self._ledger

    def with_confirmed(self, spend_id: bytes, outpoints: Iterable[OutPoint]) -> Book:
        """The book once a transaction that spends these coins is buried in the chain: conflicting spends are over.

        This is the only way a booking ends. `spend_id` is the confirmed spend's own (its booking stays), or 32
        zero bytes for a transaction that was never booked here. The caller vouches that the chain will not undo it.
        """
        over = {entry.spend_id for entry in self.conflicting(outpoints)} - {spend_id}
        if not over:
            return self
        kept = Ledger.of(entry for entry in self.entries if entry.booking.spend_id not in over)
        return replace(self, _ledger=kept, size=kept.length)

    def exhausted(self, since_ms: int, hour_ms: int | None = None) -> Book:
        """The book of a node rebuilt at this time: every window counts as full until it has passed.

        `hour_ms` is what hour it was then, where the hour has been corrected since.
        """
        since_ms = max(since_ms, self.exhausted_since_ms or 0)
        return replace(self, exhausted_since_ms=since_ms, rebuilt_at_ms=hour_ms)

    def forgot(self, made_ms: int) -> bool:
        """Whether what was made at this hour may have been used before a recovery."""
        return self.is_exhausted(made_ms) or (
            self.rebuilt_at_ms is not None and made_ms <= self.rebuilt_at_ms
        )

    def is_exhausted(self, start_ms: int) -> bool:
        """Whether a window that begins then still counts as full after a recovery."""
        return self.exhausted_since_ms is not None and start_ms <= self.exhausted_since_ms

    # What is in it.

    def holds(self, spend_id: bytes) -> bool:
        """Whether this spend is booked already."""
        return self._ledger.position_of(spend_id, self.size) is not None

    def booked(self, spend_id: bytes) -> Booking | None:
        """What was booked for this spend; None where nothing was."""
        position = self._ledger.position_of(spend_id, self.size)
        return None if position is None else self._ledger.booking(position)

    def last_but(self, spend_id: bytes) -> Booking | None:
        """The newest booking here made before this spend was booked, or of all when it is not; None for none."""
        position = self._ledger.position_of(spend_id, self.size)
        if position is None and self.supposed is not None:
            return self.supposed
        before = self.size if position is None else position
        return self._ledger.booking(before - 1) if before else None

    def newest(self, start_ms: int) -> Iterator[Booking]:
        """What was booked from this time on, the newest first."""
        for position in range(self.size - 1, -1, -1):
            booking = self._ledger.booking(position)
            if booking.at_ms < start_ms:
                return
            yield booking

    def conflicting(self, outpoints: Iterable[OutPoint]) -> tuple[Booking, ...]:
        """Every booking that uses one of these coins, in the order of the book."""
        coins = tuple(outpoints)
        before = {old.spend_id: old for coin in coins for old in self._left_out(self.older.using(coin))}
        found = {position for coin in coins for position in self._ledger.users(coin)}
        held = (self._ledger.booking(position) for position in sorted(found) if position < self.size)
        return (*sorted(before.values(), key=lambda old: old.at_ms), *held)

    def _left_out(self, older: Iterable[Booking]) -> Iterator[Booking]:
        """Of old bookings, those that this book does not hold."""
        return (booking for booking in older if not self.holds(booking.spend_id))

    def paid_before(self, script_pubkey: bytes, spend_id: bytes) -> bool:
        """Whether another spend than this one, signed here before it, pays the script."""
        series = self._ledger.series(Scope.recipient(script_pubkey))
        position = self._ledger.position_of(spend_id, self.size)
        if series is not None:
            places = range(series.place(self.size if position is None else position))
            if not all(self._ledger.is_by_others(series.positions[place]) for place in places):
                return True
        return any(old.spend_id != spend_id for old in self._left_out(self.older.paying(script_pubkey)))

    def intent_spent_by(self, intent: bytes) -> bytes | None:
        """The first spend that was signed under this intent; None while there is none."""
        position = self._ledger.intents.get(intent)
        if position is not None and position < self.size:
            return self._ledger.spend_ids[position]
        one = self.supposed
        return one.spend_id if one is not None and one.intent == intent else None

    # Totals.

    def usage(self, start_ms: int, scope: Scope = WALLET) -> Usage:
        """What counts of all that was booked from this time on."""
        if self.supposed is not None:
            return replace(self, supposed=None).usage_with(self.supposed, start_ms, scope)
        series = self._ledger.series(scope)
        if series is None:
            return Usage()
        return series.usage(self._first(series, start_ms), self._end(series))

    def usage_with(self, booking: Booking, start_ms: int, scope: Scope = WALLET) -> Usage:
        """The usage there would be with one more booking; without it when the spend id is booked already."""
        at_ms = max(booking.at_ms, self._ledger.time_before(self.size))
        if self.holds(booking.spend_id) or at_ms < start_ms or not scope.holds(booking):
            return self.usage(start_ms, scope)
        ledger = self._youngest()
        series = ledger.series(scope) or ledger.empty(scope)
        usage = series.usage_with(
            self._first(series, start_ms),
            ledger.founder_of(booking),
            scope.cost_sats(booking),
            booking.fee_sats,
            ledger.paid_before(scope, booking),
        )
        return self._more(usage, booking, start_ms, scope)

    def must_leave_until(
        self, fits: Callable[[Usage], bool], booking: Booking, start_ms: int, scope: Scope = WALLET
    ) -> int | None:
        """The time of the last booking that must leave the window, so that with one more spend its usage fits.

        None when it fits as it is, and when it never will. Less in the window never makes `fits` false.
        """
        ledger = self._youngest()
        series = ledger.series(scope) or ledger.empty(scope)
        founder, cost = ledger.founder_of(booking), scope.cost_sats(booking)
        paid = ledger.paid_before(scope, booking)
        held = self.holds(booking.spend_id)

        def fits_from(place: int) -> bool:
            if held:
                return fits(series.usage(place, len(series.positions)))
            usage = series.usage_with(place, founder, cost, booking.fee_sats, paid)
            return fits(self._more(usage, booking, start_ms, scope))

        low, high = self._first(series, start_ms), len(series.positions)
        if fits_from(low) or not fits_from(high):
            return None
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if fits_from(middle) else (middle, high)
        return ledger.times[series.positions[high - 1]]

    def _first(self, series: Series, start_ms: int) -> int:
        return series.place(self._ledger.first_from(start_ms, self.size))

    def _end(self, series: Series) -> int:
        whole = self._ledger.length == self.size
        return len(series.positions) if whole else series.place(self.size)
