"""Searches for the coins that pay an amount: with the fewest labels, and among those at the lowest fee.

The result depends only on the set of coins, not on their order. Every search has a limit of steps, which only wallets
with many coins reach. It then returns the best set that it has found.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from heapq import nlargest
from itertools import accumulate, chain
from operator import attrgetter

from taproot.build import DUST_SATS, Coin, by_amount
from taproot.framing import MAX_INPUTS

__all__ = ["LabelsOf", "SumSearch", "Target", "cheapest"]

LabelsOf = Callable[[Sequence[Coin]], Sequence[str]]
"""Returns the label of each coin. Coins without one share the label ""."""

_MAX_STEPS = 20_000

_MAX_SEARCHED_COUNT = 100
"""With more inputs, a set that needs no change saves less than a tenth of the fee."""

_MAX_LABEL_COUNTS = 3
"""If the fewest labels cost too much, the search tries one more, up to this many searches."""

_SATS = attrgetter("amount_sats")


@dataclass(frozen=True, slots=True)
class Target:
    """What to add to the `required` coins, which lack `missing_sats` without the fee.

    `fee` and `fee_with_change` take the number of added coins. Keeping labels apart may cost `apart_sats` more.
    """

    required: Sequence[Coin]
    missing_sats: int
    fee: Callable[[int], int]
    fee_with_change: Callable[[int], int]
    apart_sats: int

    def cost(self, coins: Sequence[Coin]) -> int:
        """Return the fee with these coins added. It includes change that would be dust."""
        surplus_sats, fee_sats = _total(coins) - self.missing_sats, self.fee_with_change(len(coins))
        return fee_sats if surplus_sats - fee_sats >= DUST_SATS else surplus_sats


def cheapest(target: Target, coins: Sequence[Coin], labels_of: LabelsOf) -> list[Coin] | None:
    """Return the coins to add, or None if they cannot suffice. Each of `coins` must be worth its own fee."""
    ordered = by_amount(coins)
    chosen = _cheapest_of(target, ordered, SumSearch())
    if chosen is None or len(chosen) + len(target.required) == 1:
        return chosen
    spent_labels = set(labels_of(target.required))
    added_labels = set(labels_of(chosen)) - spent_labels
    if len(added_labels) <= (0 if spent_labels else 1):
        return chosen
    groups = _Groups(target, ordered, labels_of(ordered), spent_labels)
    for count in range(groups.needed, len(added_labels))[:_MAX_LABEL_COUNTS]:
        apart = groups.cheapest(count, target.cost(chosen))
        if apart and target.cost(apart) - target.cost(chosen) <= target.apart_sats:
            return apart
    return chosen


def _cheapest_of(target: Target, ordered: Sequence[Coin], search: SumSearch) -> list[Coin] | None:
    """Return the fewest coins that suffice, or more if that saves over a tenth by not leaving dust to the miners."""
    largest = ordered[::-1][: MAX_INPUTS - len(target.required)]
    options: list[list[Coin]] = []
    for count, total_sats in enumerate(accumulate(map(_SATS, largest)), 1):
        if total_sats < target.missing_sats or total_sats < target.missing_sats + target.fee(count):
            continue
        if options and min(map(target.cost, options)) <= target.fee(count):
            break
        options.append(_cheapest_with(target, ordered, count, search))
    least_sats = min(map(target.cost, options), default=0)
    return next((option for option in options if _is_near(target.cost(option), least_sats)), None)


def _cheapest_with(target: Target, ordered: Sequence[Coin], count: int, search: SumSearch) -> list[Coin]:
    """Return the cheapest `count` coins. The largest `count` must suffice."""
    end, fee_sats = len(ordered) - count + 1, target.fee(count)
    with_change_sats = target.missing_sats + target.fee_with_change(count) + DUST_SATS
    # The last coin is the smallest that will do, so that the large ones stay free for other payments.
    last = bisect_left(ordered, with_change_sats - _total(ordered[end:]), 0, end - 1, key=_SATS)
    plain = [ordered[last], *ordered[end:]]
    if count > _MAX_SEARCHED_COUNT:
        return plain
    sums = range(target.missing_sats + fee_sats, target.missing_sats + target.cost(plain))
    return search.smallest(ordered, count, sums, slack_sats=fee_sats // 50) or plain


class SumSearch:
    """Finds coins with a given sum by branch and bound. All searches of one instance share its limit of steps."""

    def __init__(self) -> None:
        self._steps_left = _MAX_STEPS

    def smallest(self, ordered: Sequence[Coin], count: int, sums: range, slack_sats: int = 0) -> list[Coin]:
        """Return `count` of the coins with the smallest total in `sums`, or none. `ordered` is from `by_amount`.

        The search ends at a total within `slack_sats` of the smallest possible.
        """
        amounts = list(map(_SATS, ordered))
        totals = [0, *accumulate(amounts)]
        best, limit_sats = list[int](), sums.stop

        def extend(picked: list[int], total_sats: int, end: int) -> None:
            nonlocal best, limit_sats
            self._steps_left -= 1
            left, missing_sats = count - len(picked), sums.start - total_sats
            if left == 1:
                last = bisect_left(amounts, missing_sats, 0, end)
                if last < end and total_sats + amounts[last] < limit_sats:
                    best, limit_sats = [last, *picked], total_sats + amounts[last]
                return
            while self._steps_left > 0 and limit_sats > sums.start + slack_sats:
                # Take the largest coin that leaves room for the smallest others.
                place = bisect_left(amounts, limit_sats - total_sats - totals[left - 1], 0, end) - 1
                if place < left - 1 or totals[place + 1] - totals[place + 1 - left] < missing_sats:
                    return
                extend([place, *picked], total_sats + amounts[place], place)
                end = bisect_left(amounts, amounts[place], 0, place)  # an equal coin gives the same sums

        if count <= len(amounts):
            extend([], 0, len(amounts))
        return [ordered[place] for place in best]


class _Groups:
    """The coins by label. `needed` is the fewest labels that must join those of the required coins."""

    def __init__(
        self, target: Target, ordered: Sequence[Coin], labels: Sequence[str], spent: set[str]
    ) -> None:
        self._target, self._ordered, self._labels = target, ordered, labels
        self._places: dict[str, list[int]] = defaultdict(list)
        for place, label in enumerate(labels):
            self._places[label].append(place)
        self._free = [place for label in spent for place in self._places.pop(label, ())]
        amounts, input_sats = list(map(_SATS, ordered)), (target.fee(201) - target.fee(1)) / 200
        self._worth = {
            label: sum(map(amounts.__getitem__, places)) - input_sats * len(places)
            for label, places in self._places.items()
        }
        self._ranked = sorted(self._worth, key=self._worth.__getitem__, reverse=True)
        self.needed = bisect_left(range(len(self._ranked)), True, key=self._suffice)
        free_sats = sum(amounts[place] - input_sats for place in self._free)
        # Fees are rounded up, so this may be a little too low. It only rules sets out.
        self._missing_sats = target.missing_sats + target.fee(0) - input_sats - free_sats

    def _suffice(self, count: int) -> bool:
        coins = self._coins(self._ranked[:count])
        return _total(coins) >= self._target.missing_sats + self._target.fee(len(coins))

    def _coins(self, labels: Iterable[str]) -> list[Coin]:
        places = sorted(chain(self._free, *map(self._places.__getitem__, labels)))
        return list(map(self._ordered.__getitem__, places))

    def cheapest(self, count: int, unlabelled_sats: int) -> list[Coin] | None:
        """Return the cheapest coins with `count` labels. `unlabelled_sats` is the fee if labels did not matter."""
        best, search, tried = None, SumSearch(), set[frozenset[str]]()
        coins_left = _MAX_STEPS + len(self._ordered)
        for labels in map(frozenset, chain(self._promising(count), self._sufficient(count))):
            if labels in tried:
                continue
            tried.add(labels)
            coins = self._coins(labels)
            option = _cheapest_of(self._target, coins, search)
            if option is not None and (best is None or self._target.cost(option) < self._target.cost(best)):
                best = option
            coins_left -= len(coins)
            if coins_left < 0 or (best is not None and self._target.cost(best) <= unlabelled_sats):
                break
        return best

    def _promising(self, count: int) -> Iterator[Sequence[str]]:
        """Yield the labels with the most value, and then with the most in the largest 2, 4, 8, ... coins."""
        yield self._ranked[:count]
        for power in range(1, len(self._ordered).bit_length()):
            first = len(self._ordered) - 2**power
            floor_sats, above = self._ordered[first].amount_sats, defaultdict[str, int](int)
            for coin, label in zip(self._ordered[first:], self._labels[first:], strict=True):
                above[label] += coin.amount_sats - floor_sats
            richest = nlargest(count, filter(self._worth.__contains__, above), key=above.__getitem__)
            yield list(dict.fromkeys([*richest, *self._ranked[:count]]))[:count]

    def _sufficient(self, count: int) -> Iterator[Sequence[str]]:
        """Yield every set of `count` labels that has enough value, the richest first."""
        worths = [self._worth[label] for label in self._ranked]
        totals = [0.0, *accumulate(worths)]
        picked, worth, place = list[int](), 0.0, 0
        while True:
            end = place + count - len(picked)
            if end == place:
                yield [self._ranked[rank] for rank in picked]
            if place < end <= len(worths) and worth + totals[end] - totals[place] >= self._missing_sats:
                picked.append(place)
                worth += worths[place]
            elif picked:
                place = picked.pop()
                worth -= worths[place]
            else:
                return
            place += 1


def _is_near(cost_sats: int, least_sats: int) -> bool:
    return 10 * cost_sats <= 11 * least_sats


def _total(coins: Iterable[Coin]) -> int:
    return sum(map(_SATS, coins))
