"""The spending ledger ("book") of what this node has signed. No timeout, policy edit or restart restores a
budget.

A signed spend can confirm at any time, so its entry ("booking") is kept. Two spends that share a coin can never
both confirm. To avoid charging a fee bump twice, each booking is filed under exactly one of its outpoints, and
a total counts only the largest booking under each outpoint. Totals never undercount: spends that can all
confirm share no coin, so they are filed under different outpoints and each counts in full. The same holds for
any subset of the spends (per recipient, requesting client or grant). A spend with several rivals may be overcounted.

A book may omit old spends. Its totals are then correct only for windows, grants and intents that include no
omitted spend. It looks up earlier payees and replaced spends through `Older`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Protocol

from policy.budget.bookings import WALLET, Booked, Booking, Scope, Usage
from policy.budget.ledger import Ledger
from policy.budget.series import Series
from taproot import OutPoint

if TYPE_CHECKING:
    from policy.budget.tally import Tally


# The interface through which an in-memory spending ledger looks up the old spends that it has not loaded.


class Older(Protocol):
    """Looks up old signed spends that the in-memory spending ledger has not loaded, newest first.

    Results may include spends that are in memory too. Missing a spend can only make the policy stricter.
    """

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        """Return the ledger entries of old spends that use `outpoint`."""

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        """Return the ledger entries of old spends that pay `script_pubkey`."""


class _NothingOlder:
    """A lookup of old spends that finds none, for a ledger that is entirely in memory."""

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return ()

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return ()


NOTHING_OLDER: Older = _NothingOlder()
"""The default lookup of old spends. It finds none, which suits a ledger that is entirely in memory."""


@dataclass(frozen=True, slots=True, eq=False)
class Book:
    """An immutable ledger of a wallet's signed spends ("bookings"), oldest first, for checking spending limits.

    Adding a spend returns a new Book. All versions share one storage, and each sees its first `size` entries.
    `exhausted_since_ms` is when a recovery lost the node's history; any budget window that includes that time
    counts as used up. `older` looks up old spends that are not in memory. `supposed` is a hypothetical spend
    that counts as if it were signed (see `supposing`). `payments` has the wallet's payments through channels, which
    count in every total. Unlike the rest, it changes in place.
    """

    exhausted_since_ms: int | None = None
    _ledger: Ledger = field(default_factory=Ledger, repr=False)
    size: int = 0
    older: Older = field(default=NOTHING_OLDER, repr=False)
    rebuilt_at_ms: int | None = None
    supposed: Booking | None = None
    payments: Tally | None = field(default=None, repr=False)

    @classmethod
    def of(
        cls,
        bookings: Iterable[Booking],
        exhausted_since_ms: int | None = None,
        older: Older = NOTHING_OLDER,
    ) -> Book:
        """Build a spending ledger from `bookings` (entries for signed spends), in the given order."""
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
        """All signed spends, oldest first. Each is paired with a coin that identifies it and its RBF replacements."""
        return tuple(self._ledger.booked(position) for position in range(self.size))

    def with_booking(self, booking: Booking) -> Book:
        """Return a ledger that also contains the signed spend `booking`. Adding a spend twice changes nothing.

        If the spend reuses coins, it counts as a replacement of the newest spend of those coins. To keep the
        ledger in time order, a timestamp earlier than the last entry's is raised to match that entry.
        """
        if self.holds(booking.spend_id):
            return self
        ledger = self._own_ledger()
        ledger.add(booking)
        return replace(self, _ledger=ledger, size=ledger.length)

    def supposing(self, booking: Booking) -> Book:
        """Return a ledger whose totals also count `booking`, a spend that is not signed yet and replaces no
        other.

        The spend is not stored. Storing it would force other versions of the ledger to copy their shared
        storage.
        """
        return replace(self, supposed=booking)

    def _with_supposed(self, usage: Usage, booking: Booking, start_ms: int, scope: Scope) -> Usage:
        """Add the hypothetical spend set by `supposing` to `usage`, if it is in `scope` and not before `start_ms`."""
        supposed = self.supposed
        if supposed is None or supposed.at_ms < start_ms or not scope.holds(supposed):
            return usage
        return Usage(
            usage.sum_sats + scope.cost_sats(supposed),
            usage.count + 1,
            usage.fees_sats + supposed.fee_sats,
            usage.recipients + len(supposed.paid_sats.keys() - booking.paid_sats.keys()),
        )

    def _own_ledger(self) -> Ledger:
        """Return storage that is safe to append to. Copy it first if another Book has appended to it already."""
        if self._ledger.length != self.size:
            object.__setattr__(self, "_ledger", Ledger.of(self.entries))
        return self._ledger

    def exhausted(self, since_ms: int, hour_ms: int | None = None) -> Book:
        """Return a ledger that records that the node was recovered at `since_ms` and lost its spending history.

        A limit whose time window includes the recovery then counts as used up. If the node's clock has been
        corrected since the recovery, pass the recovery's wall time as `hour_ms`.
        """
        since_ms = max(since_ms, self.exhausted_since_ms or 0)
        return replace(self, exhausted_since_ms=since_ms, rebuilt_at_ms=hour_ms)

    @property
    def is_undated(self) -> bool:
        """True if the node lost its history, and no window passes until somebody confirms the date."""
        return self.rebuilt_at_ms == 0

    def forgot(self, made_ms: int) -> bool:
        """Return True if the node lost its history after `made_ms`, so it cannot know what it has paid since then."""
        return self.is_exhausted(made_ms) or (
            self.rebuilt_at_ms is not None and made_ms <= self.rebuilt_at_ms
        )

    def is_exhausted(self, start_ms: int) -> bool:
        """Return True if the node lost its history after `start_ms`. A limit counted from then is treated as
        used up.
        """
        return self.exhausted_since_ms is not None and start_ms <= self.exhausted_since_ms

    # Lookups.

    def holds(self, spend_id: bytes) -> bool:
        """Return True if the ledger already has an entry for this spend."""
        return self._ledger.position_of(spend_id, self.size) is not None

    def booked(self, spend_id: bytes) -> Booking | None:
        """Return the ledger entry for this spend, or None."""
        position = self._ledger.position_of(spend_id, self.size)
        return None if position is None else self._ledger.booking(position)

    def last_but(self, spend_id: bytes) -> Booking | None:
        """Return the spend signed just before `spend_id`, or None. For an unknown id, return the newest spend."""
        position = self._ledger.position_of(spend_id, self.size)
        if position is None and self.supposed is not None:
            return self.supposed
        before = self.size if position is None else position
        last = self._ledger.booking(before - 1) if before else None
        paid = self.payments.last if self.payments is not None and position is None else None
        return paid if paid is not None and (last is None or paid.at_ms >= last.at_ms) else last

    def newest(self, start_ms: int) -> Iterator[Booking]:
        """Yield the entries for the spends signed since `start_ms`, newest first."""
        for position in range(self.size - 1, -1, -1):
            booking = self._ledger.booking(position)
            if booking.at_ms < start_ms:
                return
            yield booking

    def conflicting(self, outpoints: Iterable[OutPoint]) -> tuple[Booking, ...]:
        """Return the entries for all signed spends that use any of `outpoints`, oldest first."""
        coins = tuple(outpoints)
        before = {old.spend_id: old for coin in coins for old in self._left_out(self.older.using(coin))}
        positions = {position for coin in coins for position in self._ledger.users(coin)}
        held = (self._ledger.booking(position) for position in sorted(positions) if position < self.size)
        return (*sorted(before.values(), key=lambda old: old.at_ms), *held)

    def _left_out(self, older: Iterable[Booking]) -> Iterator[Booking]:
        """Filter the archived spends in `older`, yielding only spends that are not also loaded in memory."""
        return (booking for booking in older if not self.holds(booking.spend_id))

    def paid_before(self, script_pubkey: bytes, spend_id: bytes) -> bool:
        """Return True if this node signed a payment to the script before the spend `spend_id`."""
        series = self._ledger.series(Scope.recipient(script_pubkey))
        position = self._ledger.position_of(spend_id, self.size)
        if series is not None:
            indexes = range(series.place(self.size if position is None else position))
            if not all(self._ledger.is_by_others(series.positions[index]) for index in indexes):
                return True
        return any(old.spend_id != spend_id for old in self._left_out(self.older.paying(script_pubkey)))

    def intent_spent_by(self, intent: bytes) -> bytes | None:
        """Return the id of the first spend that used a payment intent (a client's signed payment order), or None."""
        position = self._ledger.intents.get(intent)
        if position is not None and position < self.size:
            return self._ledger.spend_ids[position]
        supposed = self.supposed
        return supposed.spend_id if supposed is not None and supposed.intent == intent else None

    # Totals.

    def usage(self, start_ms: int, scope: Scope = WALLET) -> Usage:
        """Return the totals (amount, count, fees, recipients) of the spends in `scope` since `start_ms`."""
        if self.supposed is not None:
            return replace(self, supposed=None).usage_with(self.supposed, start_ms, scope)
        series = self._ledger.series(scope)
        usage = Usage() if series is None else series.usage(self._first(series, start_ms), self._end(series))
        return self._with_payments(usage, start_ms, scope)

    def payments_usage(self, start_ms: int, scope: Scope = WALLET) -> Usage:
        """Return the amount, count and fees of the payments through channels in `scope` since `start_ms`."""
        return Usage() if self.payments is None else self.payments.usage(start_ms, scope)

    def of_kind(self, *, by_channel: bool) -> Book:
        """Return a ledger with only the payments through channels, or with only the transactions."""
        return replace(self, _ledger=Ledger(), size=0) if by_channel else replace(self, payments=None)

    def unasked(self) -> Book:
        """Return a ledger, for totals only, without the spends for which the policy asked and got an approval.

        They are left out before the largest under each coin is taken, so no spend hides behind an approved rival.
        """
        ledger = self._own_ledger().unasked()
        supposed = None if self.supposed is None or self.supposed.asked else self.supposed
        payments = None if self.payments is None else self.payments.unasked()
        if ledger is self._ledger and supposed is self.supposed and payments is self.payments:
            return self
        return replace(self, _ledger=ledger, size=ledger.length, supposed=supposed, payments=payments)

    def _with_payments(
        self, usage: Usage, start_ms: int, scope: Scope, booking: Booking | None = None
    ) -> Usage:
        """Add the payments through channels to totals that include `booking`. A payee of both kinds counts twice."""
        if self.payments is None:
            return usage
        paid, counted = self.payments.usage(start_ms, scope), () if booking is None else booking.paid_sats
        return Usage(
            usage.sum_sats + paid.sum_sats,
            usage.count + paid.count,
            usage.fees_sats + paid.fees_sats,
            usage.recipients + self.payments.recipients(start_ms, scope, counted),
        )

    def usage_with(self, booking: Booking, start_ms: int, scope: Scope = WALLET) -> Usage:
        """Return what the spending totals since `start_ms` would be if `booking` were signed. It never counts twice."""
        at_ms = max(booking.at_ms, self._ledger.time_before(self.size))
        if self.holds(booking.spend_id) or at_ms < start_ms or not scope.holds(booking):
            return self.usage(start_ms, scope)
        ledger = self._own_ledger()
        series = ledger.series(scope) or ledger.empty(scope)
        usage = series.usage_with(
            self._first(series, start_ms),
            ledger.founder_of(booking),
            scope.cost_sats(booking),
            booking.fee_sats,
            ledger.paid_before(scope, booking),
        )
        return self._with_payments(
            self._with_supposed(usage, booking, start_ms, scope), start_ms, scope, booking
        )

    def must_leave_until(
        self, fits: Callable[[Usage], bool], booking: Booking, start_ms: int, scope: Scope = WALLET
    ) -> int | None:
        """Find how long the new spend `booking` must wait for enough old spends to age out of a limit's window.

        Return the signing time of the last spend that must age out, or None if waiting is needless or futile.
        `fits` tests totals against the limit. If it accepts some totals, it must accept all smaller ones.
        """
        if self.payments_usage(start_ms, scope).count:
            return self._last_to_leave(fits, booking, start_ms, scope)
        ledger = self._own_ledger()
        series = ledger.series(scope) or ledger.empty(scope)
        founder, cost = ledger.founder_of(booking), scope.cost_sats(booking)
        paid = ledger.paid_before(scope, booking)
        held = self.holds(booking.spend_id)

        def fits_from(place: int) -> bool:
            if held:
                return fits(series.usage(place, len(series.positions)))
            usage = series.usage_with(place, founder, cost, booking.fee_sats, paid)
            return fits(self._with_supposed(usage, booking, start_ms, scope))

        low, high = self._first(series, start_ms), len(series.positions)
        if fits_from(low) or not fits_from(high):
            return None
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if fits_from(middle) else (middle, high)
        return ledger.times[series.positions[high - 1]]

    def _last_to_leave(
        self, fits: Callable[[Usage], bool], booking: Booking, start_ms: int, scope: Scope
    ) -> int | None:
        """Do as `must_leave_until` does, by searching over time, since payments have no place in the ledger."""
        low, high = start_ms, booking.at_ms + 1
        if fits(self.usage_with(booking, low, scope)):
            return None
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if fits(self.usage_with(booking, middle, scope)) else (middle, high)
        return low

    def _first(self, series: Series, start_ms: int) -> int:
        return series.place(self._ledger.first_from(start_ms, self.size))

    def _end(self, series: Series) -> int:
        whole = self._ledger.length == self.size
        return len(series.positions) if whole else series.place(self.size)
