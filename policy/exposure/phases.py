"""Computes a thief's maximum when tiers have their own budgets, so that the order of the payments matters.

A tier's budget counts everything that its node signed, but limits only that tier's spends. A thief therefore
uses a tier with a small budget first, and other tiers once that budget is used up. The order in which tiers are
last used divides the theft into phases. For a given order, each budget bounds all that its node signs up to the
end of that tier's phase, which `policy.exposure.packing` can solve. Every order that could be optimal is tried.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import permutations

from policy.exposure.packing import Packed, Part, Way, pack

MAX_ORDERED = 6
MAX_ORDERS = 100
"""With more tier budgets (`MAX_ORDERED`) or spending orders than this, only an upper bound is computed."""


@dataclass(frozen=True, slots=True)
class Budget:
    """One node's spending limit, scaled to the period under analysis, during which it can be filled `times`
    times.

    `scope` names the set of spends that it counts. If `of_tier` is set, it blocks only the spends of one tier.
    """

    name: str
    sum_sats: int | None
    count: int | None
    times: int = 1
    scope: str = ""
    of_tier: bool = False

    def within(self, other: Budget) -> bool:
        """Return True if this spending limit is at least as tight as `other`, and both count the same spends."""
        return self.scope == other.scope and all(
            theirs is None or (mine is not None and mine <= theirs)
            for mine, theirs in ((self.sum_sats, other.sum_sats), (self.count, other.count))
        )


def in_phases(ways: tuple[Way, ...], budgets: Mapping[str, Budget]) -> Packed | None:
    """Return a thief's maximum take, trying each order of draining the per-tier limits; None if unlimited."""
    total, exact, plan = 0, True, list[Part]()
    for group in _independent_groups(ways):
        packed = _solve_group(group, {name: budgets[name] for way in group for name in way.budgets})
        if packed is None:
            return None
        total, exact = total + packed.sats, exact and packed.exact
        plan += packed.plan
    return Packed(total, exact, tuple(plan))


def _independent_groups(ways: tuple[Way, ...]) -> list[tuple[Way, ...]]:
    """Split a thief's signing options into groups that share no spending limit, so each can be solved alone."""
    groups: list[tuple[set[str], list[Way]]] = []
    for way in ways:
        touching = [group for group in groups if group[0] & way.budgets]
        groups = [group for group in groups if not group[0] & way.budgets]
        names = set(way.budgets).union(*(group[0] for group in touching))
        groups.append((names, [*(w for group in touching for w in group[1]), way]))
    return [tuple(members) for _, members in groups]


def _solve_group(ways: tuple[Way, ...], budgets: Mapping[str, Budget]) -> Packed | None:
    # Order is irrelevant for a budget that limits every spend that it counts.
    ordered = [
        budget
        for budget in budgets.values()
        if budget.of_tier
        and budget.times == 1
        and not all(budget.name in way.budgets for way in ways if budget.scope in _scopes(way, budgets))
    ]
    if not ordered:
        return pack(ways, *_limits(budgets.values()))
    orders = list(_orders(ordered))
    if not orders:
        packed = _packed(ways, budgets, {way: frozenset(_nested(way, budgets, ordered)) for way in ways})
        return None if packed is None else Packed(packed.sats, False, packed.plan)
    best: Packed | None = Packed(0, True, ())
    bound = 0
    for order in orders:
        packed = _in_order(ways, budgets, order)
        if packed is None:
            return None
        bound = max(bound, packed.sats)
        if best is None or packed.sats > best.sats or (packed.sats == best.sats and packed.exact):
            best = packed
    return best


def _orders(ordered: list[Budget]) -> Iterator[tuple[Budget, ...]]:
    """Yield the orders in which a thief might drain per-tier limits. Of two on the same spends, the smaller is
    first.
    """
    if len(ordered) > MAX_ORDERED:
        return
    kept = []
    for order in permutations(ordered):
        if not any(
            later.within(earlier) and not earlier.within(later)
            for index, earlier in enumerate(order)
            for later in order[index + 1 :]
        ):
            kept.append(order)
    if len(kept) <= MAX_ORDERS:
        yield from kept


def _in_order(
    ways: tuple[Way, ...], budgets: Mapping[str, Budget], order: tuple[Budget, ...]
) -> Packed | None:
    """Return the most that can be spent if the tier budgets are used up in `order`, or None if it is unbounded."""
    copies: dict[Way, tuple[int, Way]] = {}
    for phase in range(len(order) + 1):
        over = {budget.name for budget in order[:phase]}
        left = order[phase:]
        for way in ways:
            if way.budgets & over:
                continue
            mine = _scopes(way, budgets)
            cumulative = frozenset(budget.name for budget in left if budget.scope in mine)
            names = (
                frozenset(name for name in way.budgets if name not in {b.name for b in order}) | cumulative
            )
            copies.setdefault(Way(names, way.low, way.high), (phase, way))
    packed = pack(copies, *_limits(budgets.values()))
    if packed is None:
        return None
    parts = sorted(((copies[part.way], part) for part in packed.plan), key=lambda pair: pair[0][0])
    return Packed(
        packed.sats, packed.exact, tuple(Part(way, part.payments, part.sats) for (_, way), part in parts)
    )


def _scopes(way: Way, budgets: Mapping[str, Budget]) -> set[str]:
    return {budgets[name].scope for name in way.budgets}


def _nested(way: Way, budgets: Mapping[str, Budget], ordered: list[Budget]) -> Iterator[str]:
    """Yield the spending limits to charge for the signing option `way`: its own, and larger tier limits over them."""
    for name in way.budgets:
        mine = budgets[name]
        yield name
        if mine in ordered:
            yield from (other.name for other in ordered if mine.within(other))


def _packed(
    ways: tuple[Way, ...], budgets: Mapping[str, Budget], names: Mapping[Way, frozenset[str]]
) -> Packed | None:
    copies = {Way(names[way], way.low, way.high): way for way in ways}
    packed = pack(copies, *_limits(budgets.values()))
    if packed is None:
        return None
    plan = tuple(Part(copies[part.way], part.payments, part.sats) for part in packed.plan)
    return Packed(packed.sats, packed.exact, plan)


def _limits(budgets: Iterable[Budget]) -> tuple[dict[str, int], dict[str, int]]:
    every = tuple(budgets)
    sums = {budget.name: budget.sum_sats for budget in every if budget.sum_sats is not None}
    return sums, {budget.name: budget.count for budget in every if budget.count is not None}
