"""A simple reference model of spending limits, which scans all signed spends for every query.

It is written independently of the fast implementations in `policy.budget.book` and `policy.judging.velocity`,
so any disagreement reveals a bug in one of them.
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
    """A signed transaction or a payment through channels, for spending limits. `at_ms` is when the node counted it."""

    spend_id: bytes
    at_ms: int
    leaving_sats: int
    fee_sats: int
    coins: tuple[Coin, ...]
    payments: tuple[tuple[bytes, int], ...]
    initiator: str
    by_channel: bool = False
    is_asked: bool = False


def layers(profile: Profile) -> Iterator[Profile]:
    """Yield `profile`, then its base (parent) profile, then that profile's parent, and so on."""
    layer: Profile | None = profile
    while layer is not None:
        yield layer
        layer = layer.base


def rules_of(profile: Profile) -> Iterator[tuple[Profile, Velocity]]:
    """Yield each rule under `limits.velocity` with the profile or base that has it."""
    for layer in layers(profile):
        for rule in layer.velocity or ():
            yield layer, rule


def part_of(limit: int, profile: Profile, *, t: int, n: int, w: int = 0) -> int:
    """Return how much of a wallet's `limit` one node may sign for: limit * (t-f) // (n-f), with f malicious nodes.

    For a limit on payments through channels alone, `w` takes the place of t.
    """
    f = profile.evil_nodes
    if f is None:
        f = 1 if n >= 3 else 0
    f = min(f, t - 1)
    return limit * (max(t, w) - f) // (n - f)


def inside(window: Window, at_ms: int, now_ms: int) -> bool:
    """Return True if `at_ms`, which must not be after `now_ms`, is in the window that ends at `now_ms`."""
    match window:
        case Rolling(length_ms=length_ms):
            return at_ms > now_ms - length_ms
        case Calendar():
            return _calendar_period(window, at_ms) == _calendar_period(window, now_ms)
        case _:
            return True


def _calendar_period(window: Calendar, at_ms: int) -> tuple[int, ...]:
    """Return a key for the calendar day, week, month or year that contains this time."""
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
    """Groups spends that share an input (such as fee bumps), so that a spending limit counts each group once.

    Each group is identified by one input. A spend joins the most recently used group whose identifying input it
    spends. If there is none, the spend starts a group identified by its lowest outpoint.
    """

    def __init__(self) -> None:
        self._count = 0
        self._newest: dict[Coin, int] = {}

    def book(self, spend: Spend) -> Coin:
        """Assign `spend` to a group of conflicting spends (such as fee bumps). Return the outpoint naming the group."""
        shared = [coin for coin in spend.coins if coin in self._newest]
        # A forged record may list no coin, and then conflicts with nothing.
        least = min(spend.coins, default=(spend.spend_id, -1))
        coin = max(shared, key=self._newest.__getitem__) if shared else least
        self._newest[coin] = self._count
        self._count += 1
        return coin


def places(spends: Sequence[Spend]) -> list[Coin]:
    """Return a group key (an outpoint) for each spend. Spends that replace each other, like fee bumps, share a key."""
    return list(map(Bookings().book, spends))


def breaches(rule: Velocity, spends: Sequence[Spend], part: dict[str, int]) -> Iterator[str]:
    """Yield a description of each limit that the newest spend exceeds.

    Args:
        spends: all the spends that a node has signed for a wallet, once each, in order.
        part: the node's part of each of the rule's limits, by limit name.
    """
    under, newest = places(spends), spends[-1]
    for mine, recipient in _scopes(rule, spends, newest):
        held = [i for i in mine if inside(rule.window, spends[i].at_ms, newest.at_ms)]
        used = _used(spends, under, held, recipient)
        for key, limit in part.items():
            if used[key] > limit:
                yield f"{key} {used[key]:_} of {limit:_} per {rule.window}"


def _scopes(
    rule: Velocity, spends: Sequence[Spend], newest: Spend
) -> Iterator[tuple[list[int], bytes | None]]:
    """Yield each set of spends that `rule` adds up with `newest`, as (indexes in `spends`, recipient or None)."""
    everyone = range(len(spends))
    match rule.per:
        case None:
            yield list(everyone), None
        case Per.KIND:
            yield [i for i in everyone if spends[i].by_channel == newest.by_channel], None
        case Per.INITIATOR:
            yield [i for i in everyone if spends[i].initiator == newest.initiator], None
        case Per.RECIPIENT:
            for script in dict.fromkeys(script for script, _ in newest.payments):
                yield [i for i in everyone if script in dict(spends[i].payments)], script


def _used(
    spends: Sequence[Spend], group_coins: Sequence[Coin], in_window: Iterable[int], recipient: bytes | None
) -> dict[str, int]:
    """Total the amount, count, fees and recipients in a time window. Of conflicting spends, the costliest counts."""
    costs: dict[Coin, int] = {}
    fees: dict[Coin, int] = {}
    paid: set[bytes] = set()
    for i in in_window:
        spend, coin = spends[i], group_coins[i]
        cost = spend.leaving_sats
        if recipient is not None:
            cost = sum(sats for script, sats in spend.payments if script == recipient)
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
    """Return the limits that a rule sets, by limit name."""
    stated = {
        "sum": rule.sum_sats,
        "count": rule.count,
        "fees": rule.fees_sats,
        "recipients": rule.recipients,
    }
    return {key: limit for key, limit in stated.items() if limit is not None}


def start_of(window: Window, now_ms: int) -> int | None:
    """Return the first millisecond of the window that ends at `now_ms`, or None if the window is unbounded."""
    if isinstance(window, Rolling):
        return now_ms - window.length_ms + 1
    return window.start_ms(now_ms) if isinstance(window, Calendar) else None


def at_most(spends: Sequence[Spend]) -> tuple[int, int]:
    """Return the total sats and the number of spends. Spends that share an input count once, at the highest cost."""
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
