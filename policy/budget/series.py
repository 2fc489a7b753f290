"""Totals any range of an append-only list of spends without scanning it, counting RBF replacements once.

Spends that replace one another form a group (see `policy.budget.book`), of which only the largest counts. Each
spend is stored as the amount by which it raises its group's maximum, so a total from the start is a prefix sum.
The total of a later range is a difference of prefix sums, corrected for the groups that began before the range.
Only those groups are visited, and `Earlier` finds them without a scan.

A *position* is an index into the whole spending ledger, and a *place* is an index into one `Series`.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, MutableSequence, Sequence

from policy.budget.bookings import Usage

_SPAN = 8
"""The branching factor of the merge sort tree `Earlier`: how many blocks of one level form a block of the next."""


def push(column: MutableSequence[int], value: int) -> MutableSequence[int]:
    """Append `value` to an int64 array and return the array. On overflow, return a Python list with the same items."""
    try:
        column.append(value)
    except OverflowError:
        column = [*column, value]
    return column


class Earlier:
    """A merge sort tree: an append-only array that quickly finds the numbers below a bound in an index range.

    Row k holds the numbers in sorted blocks of 8^k. A block is built when its last number is added.
    """

    __slots__ = ("rows",)

    def __init__(self) -> None:
        self.rows = [array("I")]

    def add(self, number: int) -> None:
        """Append a number."""
        self.rows[0].append(number)
        size, length = _SPAN, len(self.rows[0])
        for level in range(1, len(self.rows) + 1):
            if length % size:
                return
            if level == len(self.rows):
                self.rows.append(array("I"))
            self.rows[level].extend(sorted(self.rows[level - 1][-size:]))
            size *= _SPAN

    def below(self, bound: int, start: int, stop: int) -> Iterator[array[int]]:
        """Yield, in chunks, the numbers in the range `start:stop` that are below `bound`."""
        while start < stop:
            level, size = 0, 1
            while start % (size * _SPAN) == 0 and start + size * _SPAN <= stop:
                level, size = level + 1, size * _SPAN
            row = self.rows[level]
            end = bisect_left(row, bound, start, start + size)
            if end > start:
                yield row[start:end]
            start += size

    def count_below(self, bound: int, start: int, stop: int) -> int:
        """Return how many numbers in the range `start:stop` are below `bound`."""
        return sum(len(chunk) for chunk in self.below(bound, start, stop))


class _Groups:
    """The RBF replacement history of spends. A group is an original spend and all its replacements.

    Each group is a linked list of rows, one per spend. A row has the spend's index (`places`), cost and fee,
    the group's maxima so far, and a link (`before`) to the previous row or itself. `latest` has each group's
    last row.
    """

    __slots__ = ("before", "costs", "fees", "latest", "most", "most_fee", "places")

    def __init__(self) -> None:
        self.places = array("I")
        self.costs: MutableSequence[int] = array("q")
        self.fees: MutableSequence[int] = array("q")
        self.most: MutableSequence[int] = array("q")
        self.most_fee: MutableSequence[int] = array("q")
        self.before = array("I")
        self.latest: dict[int, int] = {}

    def add(self, founder: int, place: int, cost: int, fee: int) -> tuple[int, int]:
        """Record a replacement of the spend `founder`. Return how far its cost and fee exceed all earlier versions'."""
        row = len(self.places)
        before = self.latest.get(founder, row)
        most, most_fee = (0, 0) if before == row else (self.most[before], self.most_fee[before])
        self.places.append(place)
        self.costs = push(self.costs, cost)
        self.fees = push(self.fees, fee)
        self.most = push(self.most, max(most, cost))
        self.most_fee = push(self.most_fee, max(most_fee, fee))
        self.before.append(before)
        self.latest[founder] = row
        return max(0, cost - most), max(0, fee - most_fee)

    def rows(self, founder: int, first: int) -> Iterator[int]:
        """Yield the row numbers of spend `founder` and its RBF replacements, newest first, back to index `first`."""
        row: int | None = self.latest[founder]
        while row is not None and self.places[row] >= first:
            yield row
            row = self._row_before(row)

    def _row_before(self, row: int) -> int | None:
        return None if self.before[row] == row else self.before[row]

    def correction(self, founder: int, first: int, end: int) -> tuple[int, int]:
        """Return the cost and fee that a total over `first:end` misses because spend `founder` predates that
        range.

        Running totals count an RBF replacement only by its increase over earlier versions. If those versions
        are outside the range, the largest replacement inside the range must count in full.
        """
        rows = [row for row in self.rows(founder, first) if self.places[row] < end]
        before, last = self.before[rows[-1]], rows[0]
        most, most_fee = max(self.costs[row] for row in rows), max(self.fees[row] for row in rows)
        added, added_fee = self.most[last] - self.most[before], self.most_fee[last] - self.most_fee[before]
        return most - added, most_fee - added_fee

    def largest(self, founder: int, first: int) -> tuple[int, int] | None:
        """Return the highest cost and fee of spend `founder` and its replacements, or None if all precede `first`."""
        rows = list(self.rows(founder, first))
        return (max(self.costs[row] for row in rows), max(self.fees[row] for row in rows)) if rows else None


class _Payees:
    """An index that counts the distinct scripts paid in a range of spends."""

    __slots__ = ("first_paid", "paid_again", "paid_before")

    def __init__(self) -> None:
        self.first_paid = array("I", [0])
        self.paid_again = array("I")
        self.paid_before = Earlier()

    def add(self, place: int, before: Iterable[int | None]) -> None:
        """Record the recipients of spend number `place`. `before` says which spend last paid each one (None if new)."""
        new = 0
        for earlier in before:
            if earlier is None:
                new += 1
            else:
                self.paid_again.append(place)
                self.paid_before.add(earlier)
        self.first_paid.append(self.first_paid[-1] + new)

    def count(self, first: int, end: int) -> int:
        """Return the number of distinct scripts paid by the spends at series indexes `first:end`."""
        new = self.first_paid[end] - self.first_paid[first]
        if first == 0 or not self.paid_again:
            return new
        low, high = bisect_left(self.paid_again, first), bisect_left(self.paid_again, end)
        return new + self.paid_before.count_below(first, low, high)


class Series:
    """Running totals over a list of signed spends, so that any time window can be summed without a scan.

    One series covers a wallet, recipient, client or pre-approval. `founders` maps each spend in the ledger to
    the original that it replaces, or to itself. `again` lists this series' replacements, and `before` what each
    replaced.
    """

    __slots__ = ("again", "before", "costs", "fees", "founders", "fresh", "groups", "payees", "positions")

    def __init__(self, founders: Sequence[int], *, payees: bool) -> None:
        self.founders = founders
        self.positions = array("I")
        self.costs: MutableSequence[int] = array("q", [0])
        self.fees: MutableSequence[int] = array("q", [0])
        self.fresh = array("I", [0])
        self.again = array("I")
        self.before = Earlier()
        self.groups: _Groups | None = None
        self.payees = _Payees() if payees else None

    def add(self, position: int, cost: int, fee: int, paid_before: Iterable[int | None] = ()) -> None:
        """Append the spend at ledger `position`, which must be later than all others in this series.

        `paid_before` has, for each script that the spend pays, the ledger position of this series' last payment
        to that script, or None.
        """
        place, founder = len(self.positions), self.founders[position]
        fresh = 1
        if founder != position:
            groups = self._groups_with(founder)
            if founder in groups.latest:
                fresh = 0
                self.again.append(place)
                self.before.add(groups.places[groups.latest[founder]])
            cost, fee = groups.add(founder, place, cost, fee)
        if self.payees is not None:
            self.payees.add(place, [None if at is None else self.place(at) for at in paid_before])
        self.positions.append(position)
        self.costs = push(self.costs, self.costs[-1] + cost)
        self.fees = push(self.fees, self.fees[-1] + fee)
        self.fresh.append(self.fresh[-1] + fresh)

    def _groups_with(self, founder: int) -> _Groups:
        """Return the table of RBF replacements, after entering the original spend `founder` if this series has it."""
        if self.groups is None:
            self.groups = _Groups()
        if founder not in self.groups.latest:
            alone = self._alone(founder)
            if alone is not None:
                self.groups.add(founder, *alone)
        return self.groups

    def _alone(self, founder: int) -> tuple[int, int, int] | None:
        """Look up the spend at ledger index `founder`. Return (index in this series, cost, fee), or None if absent."""
        at = self.place(founder)
        if at == len(self.positions) or self.positions[at] != founder:
            return None
        return at, self.costs[at + 1] - self.costs[at], self.fees[at + 1] - self.fees[at]

    def place(self, position: int) -> int:
        """Return how many of this series' spends come before index `position` of the wallet's whole ledger."""
        return bisect_left(self.positions, position)

    def usage(self, first: int, end: int) -> Usage:
        """Return the totals of the spends at series indexes `first:end`."""
        total, fees = self.costs[end] - self.costs[first], self.fees[end] - self.fees[first]
        count = self.fresh[end] - self.fresh[first]
        if first and self.groups is not None:
            low, high = bisect_left(self.again, first), bisect_left(self.again, end)
            for chunk in self.before.below(first, low, high):
                count += len(chunk)
                for before in chunk:
                    founder = self.founders[self.positions[before]]
                    more, more_fees = self.groups.correction(founder, first, end)
                    total, fees = total + more, fees + more_fees
        return Usage(total, count, fees, 0 if self.payees is None else self.payees.count(first, end))

    def usage_with(
        self, first: int, founder: int | None, cost: int, fee: int, paid_before: Iterable[int | None] = ()
    ) -> Usage:
        """Return what the spends from index `first` on would total if a new spend with `cost` and `fee` were
        added.

        If the new spend is an RBF replacement, `founder` is the ledger index of the original. Otherwise it is
        None.
        """
        now = self.usage(first, len(self.positions))
        beside = None if founder is None else self._largest(founder, first)
        most, most_fee = (0, 0) if beside is None else beside
        new = 0
        if self.payees is not None:
            new = sum(at is None or self.place(at) < first for at in paid_before)
        return Usage(
            now.sum_sats + max(0, cost - most),
            now.count + (beside is None),
            now.fees_sats + max(0, fee - most_fee),
            now.recipients + new,
        )

    def _largest(self, founder: int, first: int) -> tuple[int, int] | None:
        """Return the highest cost and fee of spend `founder` and its replacements, or None if all precede `first`."""
        if self.groups is not None and founder in self.groups.latest:
            return self.groups.largest(founder, first)
        alone = self._alone(founder)
        return None if alone is None or alone[0] < first else alone[1:]
