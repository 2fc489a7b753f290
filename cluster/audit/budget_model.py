"""What counts against a limit, as plainly as it can be said: every question walks over everything that was signed.

Written apart from `policy.budget.book` and `policy.judging.velocity`, which answer the same questions fast; where they
and this disagree, one of them is wrong.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from policy.profile.profile import Profile
from policy.profile.windows import Calendar, Per, Period, Rolling, Velocity, Window

Coin = tuple[bytes, int]


@dataclass(frozen=True, slots=True)
class Spend:
    """One signed spend as a budget sees it; `at_ms` is on the policy clock of the node that signed it."""

    spend_id: bytes
    at_ms: int
    leaving_sats: int
    fee_sats: int
    coins: tuple[Coin, ...]
    payments: tuple[tuple[bytes, int], ...]
    initiator: str


def layers(profile: Profile) -> Iterator[Profile]:
    """A profile, and all that it extends."""
    layer: Profile | None = profile
    while layer is not None:
        yield layer
        layer = layer.base


def part_of(limit: int, profile: Profile, *, t: int, n: int) -> int:
    """A node's part of a wallet's limit: floor(limit * (t-f) / (n-f)), for f evil nodes."""
    f = profile.evil_nodes
    if f is None:
        f = 1 if n >= 3 else 0
    f = min(f, t - 1)
    return limit * (t - f) // (n - f)


def inside(window: Window, at_ms: int, now_ms: int) -> bool:
    """Whether a time that is not after now lies in the window that ends now."""
    match window:
        case Rolling(length_ms=length_ms):
            return at_ms > now_ms - length_ms
        case Calendar():
            return _page(window, at_ms) == _page(window, now_ms)
        case _:
            return True


def _page(window: Calendar, at_ms: int) -> tuple[int, ...]:
    """The page of the calendar that a time stands on."""
    local = (datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=at_ms)).astimezone(window.zone.tz)
    match window.period:
        case Period.DAY:
            return (local.year, local.month, local.day)
        case Period.WEEK:
            return local.isocalendar()[:2]
        case Period.MONTH:
            return (local.year, local.month)
        case Period.YEAR:
            return (local.year,)


class Bookings:
    """Books each spend under one of its coins: that of the newest earlier spend it conflicts with, or its least."""

    def __init__(self) -> None:
        self._count = 0
        self._newest: dict[Coin, int] = {}

    def book(self, spend: Spend) -> Coin:
        """Return the coin under which the next spend is booked."""
        shared = [coin for coin in spend.coins if coin in self._newest]
        # A forged record may name no coin; it then conflicts with nothing.
        least = min(spend.coins, default=(spend.spend_id, -1))
        coin = max(shared, key=self._newest.__getitem__) if shared else least
        self._newest[coin] = self._count
        self._count += 1
        return coin


def places(spends: Sequence[Spend]) -> list[Coin]:
    """Return the coin under which each spend is booked."""
    return list(map(Bookings().book, spends))


def breaches(rule: Velocity, spends: Sequence[Spend], part: dict[str, int]) -> Iterator[str]:
    """What the newest of these spends made too much of, in words.

    Args:
        spends: all that a node signed of a wallet up to now, each once, in order.
        part: this node's part of each limit of the rule, by its key.
    """
    under, newest = places(spends), spends[-1]
    for mine, whose in _scopes(rule, spends, newest):
        held = [i for i in mine if inside(rule.window, spends[i].at_ms, newest.at_ms)]
        used = _used(spends, under, held, whose)
        for key, most in part.items():
            if used[key] > most:
                yield f"{key} {used[key]:_} of {most:_} per {rule.window}"


def _scopes(
    rule: Velocity, spends: Sequence[Spend], newest: Spend
) -> Iterator[tuple[list[int], bytes | None]]:
    """Which spends count together with the newest: all, those of who asks, or those to each whom it pays."""
    everyone = range(len(spends))
    match rule.per:
        case None:
            yield list(everyone), None
        case Per.INITIATOR:
            yield [i for i in everyone if spends[i].initiator == newest.initiator], None
        case Per.RECIPIENT:
            for script in dict.fromkeys(script for script, _ in newest.payments):
                yield [i for i in everyone if script in dict(spends[i].payments)], script


def _used(
    spends: Sequence[Spend], under: Sequence[Coin], held: Iterable[int], whose: bytes | None
) -> dict[str, int]:
    """Of the spends that are booked under one coin the most expensive counts."""
    costs: dict[Coin, int] = {}
    fees: dict[Coin, int] = {}
    paid: set[bytes] = set()
    for i in held:
        spend, coin = spends[i], under[i]
        cost = spend.leaving_sats
        if whose is not None:
            cost = sum(sats for script, sats in spend.payments if script == whose)
        costs[coin] = max(costs.get(coin, 0), cost)
        fees[coin] = max(fees.get(coin, 0), spend.fee_sats)
        paid |= {script for script, _ in spend.payments}
    return {
        "sum": sum(costs.values()),
        "count": len(costs),
        "fees": sum(fees.values()),
        "recipients": len(paid),
    }


def limits(rule: Velocity) -> dict[str, int]:
    """The limits that a rule states, by their keys."""
    stated = {
        "sum": rule.sum_sats,
        "count": rule.count,
        "fees": rule.fees_sats,
        "recipients": rule.recipients,
    }
    return {key: limit for key, limit in stated.items() if limit is not None}


def start_of(window: Window, now_ms: int) -> int | None:
    """The first millisecond of a window that ends now; None where it has none."""
    if isinstance(window, Rolling):
        return now_ms - window.length_ms + 1
    return window.start_ms(now_ms) if isinstance(window, Calendar) else None


def at_most(spends: Sequence[Spend]) -> tuple[int, int]:
    """What surely left, whichever of these confirm: of those that share coins the most expensive one, and how many."""
    groups: dict[int, tuple[set[Coin], int]] = {}
    group_of: dict[Coin, int] = {}
    for i, spend in enumerate(spends):
        coins, most = set(spend.coins), spend.leaving_sats
        for earlier in {group_of[coin] for coin in coins if coin in group_of}:
            group, cost = groups.pop(earlier)
            coins, most = coins | group, max(most, cost)
        groups[i] = coins, most
        group_of |= dict.fromkeys(coins, i)
    return sum(cost for _, cost in groups.values()), len(groups)
