"""Maximises the amount that a thief can spend by alternating between quorums, as a small packing problem.

A `Way` is one option for getting a payment signed. It lists the budgets that each payment uses (those of its
honest signers) and the range of one payment's amount. The goal is the largest total that the budgets allow.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from itertools import pairwise
from math import comb

from policy.exposure.simplex import Row, maximise

MAX_BRANCHES = 40
"""The number of branch-and-bound nodes explored before settling for an upper bound."""


@dataclass(frozen=True, slots=True)
class Way:
    """A thief's option for getting payments of `low` to `high` sats signed, which drains the limits in `budgets`."""

    budgets: frozenset[str]
    low: int
    high: int


@dataclass(frozen=True, slots=True)
class Part:
    """One step of a thief's plan: make `payments` payments, totalling `sats`, with the signers behind `way`."""

    way: Way
    payments: int
    sats: int

    def amounts(self) -> tuple[int, ...]:
        """Return the individual amounts, split as evenly as possible."""
        each, rest = divmod(self.sats, self.payments)
        return tuple(each + (index < rest) for index in range(self.payments))


@dataclass(frozen=True, slots=True)
class Packed:
    """A thief's maximum take within the spending limits (`sats`; an upper bound unless `exact`), with a plan."""

    sats: int
    exact: bool
    plan: tuple[Part, ...]


def rotate(capacities: Sequence[int], needed: int) -> tuple[int, tuple[tuple[frozenset[int], int], ...]]:
    """Return the most that can be spent if any `needed` signers suffice, and the amount that each quorum signs.

    The maximum is the largest T with sum(min(c_i, T)) >= needed * T. Signer i signs at most min(c_i, T) of the
    T satoshis, and each satoshi needs `needed` signatures, so more is impossible.

    McNaughton's wrap-around rule reaches T. Lay the satoshis on a circle of length T and give each signer in
    turn the next min(c_i, T) of them, until the circle is covered `needed` times. No arc is longer than the
    circle, so each satoshi gets `needed` different signers. Satoshis between neighbouring arc ends have the
    same signers, so len(capacities) payments suffice.

    With n-f honest signers of capacity floor(G * (t-f) / (n-f)) each and t-f needed, T <= G,
    which is the limit for the whole wallet.
    """
    if needed <= 0:
        raise ValueError("at least one signer is needed")
    low, high = 0, sum(capacities) // needed
    while low < high:
        middle = (low + high + 1) // 2
        if sum(min(c, middle) for c in capacities) >= needed * middle:
            low = middle
        else:
            high = middle - 1
    return low, _arcs(capacities, needed, low) if low else ()


def _arcs(capacities: Sequence[int], needed: int, total: int) -> tuple[tuple[frozenset[int], int], ...]:
    arcs: list[tuple[int, int, int]] = []
    at = 0
    for signer, capacity in enumerate(capacities):
        length = min(capacity, total, needed * total - at)
        arcs.append((signer, at, at + length))
        at += length
    cuts = sorted({0, total, *(edge % total for _, *ends in arcs for edge in ends)})
    amounts: dict[frozenset[int], int] = {}
    for left, right in pairwise(cuts):
        signers = frozenset(
            signer
            for signer, begin, end in arcs
            for lap in range(needed)
            if begin <= left + lap * total < end
        )
        amounts[signers] = amounts.get(signers, 0) + right - left
    return tuple(amounts.items())


def pack(ways: Iterable[Way], sums: Mapping[str, int], counts: Mapping[str, int]) -> Packed | None:
    """Return the most that a thief can spend using the signing options in `ways`, or None if there is no limit.

    `sums` and `counts` are the limits on amounts and on numbers of payments. Allowing fractional payments gives
    an upper bound. If whole payments fall short of that bound, a limited branch-and-bound search refines it.
    """
    usable = [way for way in ways if _usable(way, sums, counts)]
    if any(not way.budgets & (sums.keys() | counts.keys()) for way in usable):
        return None
    distinct = _best(usable)
    return _in_turns(distinct, sums, counts) or _Problem(distinct, sums, counts).solve()


def _usable(way: Way, sums: Mapping[str, int], counts: Mapping[str, int]) -> bool:
    available = min((sums[name] for name in way.budgets if name in sums), default=way.high)
    return way.low <= min(way.high, available) and all(counts.get(name, 1) > 0 for name in way.budgets)


def _best(ways: Iterable[Way]) -> tuple[Way, ...]:
    """Drop redundant signing options. One is redundant if another allows the same amounts under fewer limits."""
    kept: list[Way] = []
    for way in sorted(set(ways), key=lambda way: (len(way.budgets), way.low, -way.high, sorted(way.budgets))):
        if not any(
            other.budgets <= way.budgets and other.low <= way.low and way.high <= other.high for other in kept
        ):
            kept.append(way)
    return tuple(kept)


def _in_turns(ways: tuple[Way, ...], sums: Mapping[str, int], counts: Mapping[str, int]) -> Packed | None:
    """Solve the symmetric case, where any k signers can sign the same amounts, by formula. Otherwise return None."""
    names = sorted(frozenset().union(*(way.budgets for way in ways)))
    needed = {len(way.budgets) for way in ways}
    alike = len(needed) == len({(way.low, way.high) for way in ways}) == 1
    if not alike or not all(name in sums and name not in counts for name in names):
        return None
    (size,) = needed
    if len({way.budgets for way in ways}) != comb(len(names), size):
        return None
    total, arcs = rotate([sums[name] for name in names], size)
    plan = []
    for signers, amount in arcs:
        way = Way(frozenset(names[signer] for signer in signers), ways[0].low, ways[0].high)
        payments = -(-amount // way.high)
        if amount < way.low * payments:
            return None
        plan.append(Part(way, payments, amount))
    return Packed(total, True, tuple(plan))


@dataclass(frozen=True, slots=True)
class _Problem:
    """The integer program that maximises the total spent within the budgets.

    Signing option k makes z_k payments that total low_k * z_k + w_k, with 0 <= w_k <= (high_k - low_k) * z_k.
    """

    ways: tuple[Way, ...]
    sums: Mapping[str, int]
    counts: Mapping[str, int]

    def solve(self) -> Packed:
        bound, plan = self._relaxed()
        best = self._sats(plan)
        if best == bound:
            return Packed(best, True, plan)
        # Rounding did not reach the relaxation's bound, so branch on the numbers of payments.
        open_: list[tuple[tuple[int, ...], tuple[int | None, ...]]] = [
            ((0,) * len(self.ways), (None,) * len(self.ways))
        ]
        upper, branches = best, 0
        while open_ and branches < MAX_BRANCHES:
            least, most = open_.pop()
            branches += 1
            relaxed = self._branch(least, most)
            if relaxed is None or relaxed[0] <= best:
                continue
            value, times, extra = relaxed
            fractional = next((k for k, z in enumerate(times) if z.denominator != 1), None)
            candidate = self._whole(times, extra)
            if self._sats(candidate) > best:
                best, plan = self._sats(candidate), candidate
            if fractional is None:
                upper = max(upper, value)
                continue
            whole = int(times[fractional])
            open_.append((least, (*most[:fractional], whole, *most[fractional + 1 :])))
            open_.append(((*least[:fractional], whole + 1, *least[fractional + 1 :]), most))
        upper = bound if open_ else max(upper, best)
        return Packed(upper, upper == best, plan)

    def _sats(self, plan: tuple[Part, ...]) -> int:
        return sum(part.sats for part in plan)

    def _relaxed(self) -> tuple[int, tuple[Part, ...]]:
        rows = [
            Row(tuple(Fraction(name in way.budgets) for way in self.ways), Fraction(cap))
            for name, cap in self.sums.items()
        ]
        rows += [
            Row(
                tuple(Fraction(1, way.high) if name in way.budgets else Fraction(0) for way in self.ways),
                Fraction(cap),
            )
            for name, cap in self.counts.items()
        ]
        value, amounts = maximise((Fraction(1),) * len(self.ways), rows)
        times = tuple(-(-amount // way.high) for amount, way in zip(amounts, self.ways, strict=True))
        extra = tuple(a - z * way.low for a, z, way in zip(amounts, times, self.ways, strict=True))
        return int(value), self._whole(tuple(Fraction(z) for z in times), extra)

    def _branch(
        self, least: tuple[int, ...], most: tuple[int | None, ...]
    ) -> tuple[int, tuple[Fraction, ...], tuple[Fraction, ...]] | None:
        """Maximise the theft with fractional payments, `least` to `most` per signing option. Return None if
        infeasible.
        """
        size, rows = len(self.ways), []
        zero = (Fraction(0),) * size
        for budgets, by_sum in ((self.sums, True), (self.counts, False)):
            for name, cap in budgets.items():
                use = [Fraction(name in way.budgets) for way in self.ways]
                cost = [u * (way.low if by_sum else 1) for u, way in zip(use, self.ways, strict=True)]
                left = cap - sum(c * z for c, z in zip(cost, least, strict=True))
                if left < 0:
                    return None
                rows.append(Row((*cost, *(use if by_sum else zero)), Fraction(left)))
        for k, way in enumerate(self.ways):
            unit = tuple(Fraction(index == k) for index in range(size))
            span = way.high - way.low
            rows.append(Row((*(-u * span for u in unit), *unit), Fraction(span * least[k])))
            limit = most[k]
            if limit is not None:
                if limit < least[k]:
                    return None
                rows.append(Row((*unit, *zero), Fraction(limit - least[k])))
        goal = (*(Fraction(way.low) for way in self.ways), *(Fraction(1),) * size)
        value, solution = maximise(goal, rows)
        fixed = sum(way.low * z for way, z in zip(self.ways, least, strict=True))
        times = tuple(z + more for z, more in zip(least, solution[:size], strict=True))
        return int(value + fixed), times, tuple(solution[size:])

    def _whole(self, times: tuple[Fraction, ...], extra: tuple[Fraction, ...]) -> tuple[Part, ...]:
        """Turn a fractional solution into a plan of whole payments, by rounding down and then filling up greedily."""
        sums, counts = dict(self.sums), dict(self.counts)
        plan: dict[int, list[int]] = {}
        wanted = [
            (int(z), int(z) * way.low + int(w)) for z, w, way in zip(times, extra, self.ways, strict=True)
        ]
        for top_up in (False, True):
            for k, way in enumerate(self.ways):
                payments, sats = plan.setdefault(k, [0, 0])
                available = min(
                    (sums[name] for name in way.budgets if name in sums), default=way.high * 10**6
                )
                spare = min((counts[name] for name in way.budgets if name in counts), default=available)
                if not top_up:
                    available, spare = min(available, wanted[k][1]), min(spare, wanted[k][0])
                more = min(spare, max(0, -(-(sats + available) // way.high) - payments))
                available = min(available, way.high * (payments + more) - sats)
                if sats + available < way.low * (payments + more):
                    # Drop the last payment, which would be too small.
                    more = (sats + available) // way.low - payments if way.low else more
                    available = min(available, max(0, way.high * (payments + more) - sats))
                if more < 0 or available <= 0:
                    continue
                plan[k] = [payments + more, sats + available]
                for name in way.budgets:
                    if name in sums:
                        sums[name] -= available
                    if name in counts:
                        counts[name] -= more
        return tuple(Part(self.ways[k], z, sats) for k, (z, sats) in plan.items() if z)
