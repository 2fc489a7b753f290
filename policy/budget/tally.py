"""The totals of a wallet's payments through channels. They are too many to keep one by one, and can be lowered."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from copy import copy, deepcopy

from msgspec import Struct

from policy.budget.bookings import WALLET, Booking, Scope, Usage
from taproot import OutPoint

MINUTE_MS = 60_000

_NO_ID = bytes(32)


class Paid(Struct, frozen=True, array_like=True):
    """`count` payments that one client made to one payee, the last of them at `at_ms`. Amounts exclude `fee_sats`.

    `is_by_all` is True if every member had to approve them, so that every honest member has counted them.
    `asked` is as in a `Booking`.
    """

    at_ms: int
    payee: bytes
    initiator: str
    grant: bytes
    is_by_all: bool
    sats: int
    fee_sats: int
    count: int = 1
    asked: bool = False


def rolled_up(rows: Iterable[Paid], span_ms: int = MINUTE_MS) -> list[Paid]:
    """Merge the rows that differ only in their amounts, and in their time within a span. Return them oldest first."""
    merged: dict[tuple[int, bool, bytes, str, bytes, bool], Paid] = {}
    for row in rows:
        parties = row.payee, row.initiator, row.grant, row.is_by_all
        key = row.at_ms // span_ms, row.asked, *parties
        old = merged.get(key, Paid(0, *parties, 0, 0, 0))
        sums = old.sats + row.sats, old.fee_sats + row.fee_sats, old.count + row.count
        merged[key] = Paid(max(old.at_ms, row.at_ms), *parties, *sums, row.asked)
    return sorted(merged.values(), key=lambda row: row.at_ms)


def _costs(row: Paid) -> dict[Scope, int]:
    costs = dict.fromkeys((WALLET, Scope.initiator(row.initiator)), row.sats + row.fee_sats)
    costs[Scope.recipient(row.payee)] = row.sats
    if row.grant:
        costs[Scope.grant(row.grant)] = row.sats + row.fee_sats
    return costs


class _Minutes:
    """Running totals by minute. `totals[i]` is the amount, count and fees of the minutes before `minutes[i]`."""

    __slots__ = ("minutes", "totals")

    def __init__(self) -> None:
        self.minutes: list[int] = []
        self.totals = [(0, 0, 0)]

    def add(self, minute: int, sats: int, count: int, fee_sats: int) -> None:
        place = bisect_left(self.minutes, minute)
        if self.minutes[place : place + 1] != [minute]:
            self.minutes.insert(place, minute)
            self.totals.insert(place + 1, self.totals[place])
        self.totals[place + 1 :] = [
            (a + sats, b + count, c + fee_sats) for a, b, c in self.totals[place + 1 :]
        ]

    def since(self, minute: int) -> Usage:
        before, after = self.totals[bisect_left(self.minutes, minute)], self.totals[-1]
        return Usage(after[0] - before[0], after[1] - before[1], after[2] - before[2])


class Tally:
    """Sums payments by minute for each scope. A payment counts in a window if any part of its minute does.

    Rows are dated by the policy clock, and windows by the wall clock, which is `ahead_ms` behind it.
    `open_before` yields the rows from before a policy time that can still be paid.
    """

    def __init__(self, rows: Iterable[Paid] = ()) -> None:
        self.ahead_ms = 0
        self.open_before: Callable[[int], Iterable[Paid]] = lambda at_ms: ()
        self._now: tuple[int, int | None] | None = None
        self._last: tuple[int, int | None] | None = None
        self._scopes: dict[Scope, _Minutes] = {}
        self._by_all: dict[bytes, _Minutes] = {}
        self._payees: dict[Scope, tuple[dict[bytes, int], _Minutes]] = {}
        """The newest minute in which each payee was paid, and the number of payees by that minute."""
        self._unasked: Tally | None = None
        """The totals without the `asked` rows, from the first such row on."""
        for row in rows:
            self.add(row)

    def add(self, row: Paid, height: int | None = None) -> None:
        """Count a row. `height` is that of the chain when it was approved."""
        if row.asked and self._unasked is None:
            self._unasked = Tally()
            self._unasked._scopes, self._unasked._payees = deepcopy((self._scopes, self._payees))
        elif not row.asked and self._unasked is not None:
            self._unasked.add(row, height)
        self._change(row, 1)
        for scope in (WALLET, Scope.initiator(row.initiator)):
            newest, minutes = self._payees.setdefault(scope, ({}, _Minutes()))
            if (before := newest.get(row.payee, -1)) < (minute := row.at_ms // MINUTE_MS):
                if before >= 0:
                    minutes.add(before, 0, -1, 0)
                minutes.add(minute, 0, 1, 0)
                newest[row.payee] = minute
        if self._last is None or row.at_ms >= self._last[0]:
            self._last = row.at_ms, height

    def remove(self, row: Paid) -> None:
        """Take back a row that was added. Its payee still counts as a recipient."""
        self._change(row, -1)
        if not row.asked and self._unasked is not None:
            self._unasked.remove(row)

    def unasked(self) -> Tally:
        """Return a view, for totals only, without the payments for which the policy asked and got an approval."""
        if self._unasked is None:
            return self
        view = copy(self)
        view._scopes, view._payees, view._unasked = self._unasked._scopes, self._unasked._payees, None
        view.open_before = lambda at_ms: (row for row in self.open_before(at_ms) if not row.asked)
        return view

    def _change(self, row: Paid, sign: int) -> None:
        for minutes, sats in self._series(row):
            minutes.add(row.at_ms // MINUTE_MS, sign * sats, sign * row.count, sign * row.fee_sats)

    def _series(self, row: Paid) -> Iterator[tuple[_Minutes, int]]:
        if row.grant and row.is_by_all:
            yield self._by_all.setdefault(row.grant, _Minutes()), row.sats + row.fee_sats
        for scope, sats in _costs(row).items():
            yield self._scopes.setdefault(scope, _Minutes()), sats

    def with_open_made(self, now_ms: int, height: int | None = None) -> Tally:
        """Return a view in which each payment that can still be paid counts as made at this wall time and height.

        A verdict does not expire with time, so a host could otherwise save up the budgets of many windows.
        """
        view = copy(self)
        view._now = now_ms + self.ahead_ms, height
        return view

    def _carried(self, minute: int, scope: Scope) -> list[Paid]:
        """Return the rows from before a window's first minute that count in it all the same."""
        rows = () if self._now is None else self.open_before(minute * MINUTE_MS)
        return [row for row in rows if scope in _costs(row)]

    def usage(self, start_ms: int, scope: Scope = WALLET) -> Usage:
        """Return the amount, count and fees of the payments in `scope` since `start_ms`."""
        if scope not in self._scopes:
            return Usage()
        first = (start_ms + self.ahead_ms) // MINUTE_MS
        usage, carried = self._scopes[scope].since(first), self._carried(first, scope)
        return Usage(
            usage.sum_sats + sum(_costs(row)[scope] for row in carried),
            usage.count + len(carried),
            usage.fees_sats + sum(row.fee_sats for row in carried),
        )

    def by_all(self, grant_id: bytes) -> Usage:
        """Return the totals of the payments under a grant that every member had to approve."""
        minutes = self._by_all.get(grant_id)
        return Usage() if minutes is None else minutes.since(0)

    def recipients(self, start_ms: int, scope: Scope, besides: Iterable[bytes] = ()) -> int:
        """Count the payees of a wallet or of a client since `start_ms`, except `besides`. Other scopes have none."""
        if scope not in self._payees:
            return 0
        (newest, minutes), first = self._payees[scope], (start_ms + self.ahead_ms) // MINUTE_MS
        carried = {row.payee for row in self._carried(first, scope) if newest[row.payee] < first}
        known = sum(payee in carried or (payee in newest and newest[payee] >= first) for payee in besides)
        return minutes.since(first).count + len(carried) - known

    @property
    def last(self) -> Booking | None:
        """The time and height of the newest payment, as a booking without an amount."""
        if self._last is None:
            return None
        at_ms, height = self._now if self._now and any(self.open_before(self._now[0])) else self._last
        return Booking(_NO_ID, at_ms - self.ahead_ms, 0, (OutPoint(_NO_ID, 0),), height=height)
