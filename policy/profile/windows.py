"""The time windows of velocity limits: rolling, calendar-based or lifetime.

A window only computes its start for a given time. `policy.budget.book` totals the spends in it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, tzinfo
from enum import Enum

from policy.budget.bookings import EVER_MS
from policy.profile import wording
from policy.profile.tree import Fields, Node, ProfileError, Scalar, need_text
from policy.profile.units import COUNT, DURATION, SATS
from policy.profile.wording import shown

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_HOUR_MS, _DAY_MS = 3_600_000, 86_400_000

Plain = None | int | str | tuple["Plain", ...]
"""The canonical form of a window or limit, for the profile's digest."""


@dataclass(frozen=True, slots=True)
class Zone:
    """A time zone, compared by name only. The caller supplies its rules as `tz`."""

    name: str
    tz: tzinfo = field(compare=False, repr=False)


def only_utc(name: str) -> Zone:
    """Return the UTC zone, which needs no time zone database. Raise ValueError for any other name."""
    if name != "UTC":
        raise ValueError("no time zone database is available; use UTC")
    return Zone("UTC", UTC)


class Per(Enum):
    """The `per:` key of a spending limit, which gives each recipient or each requesting client a separate budget."""

    RECIPIENT = "recipient"
    INITIATOR = "initiator"
    KIND = "kind"
    """Payments through channels have one budget, and transactions another."""


class Period(Enum):
    """A calendar period."""

    DAY = "day"
    WEEK = "week"
    MONTH = "month"
    YEAR = "year"


_LONGEST_MS = {
    # A day has 26 hours where daylight saving shifts by two (Antarctica/Troll); elsewhere it has at most 25.
    Period.DAY: 26 * _HOUR_MS,
    Period.WEEK: 8 * _DAY_MS,
    Period.MONTH: 32 * _DAY_MS,
    Period.YEAR: 367 * _DAY_MS,
}


@dataclass(frozen=True, slots=True)
class Rolling:
    """A window that covers the last `length_ms` milliseconds."""

    length_ms: int

    def start_ms(self, now_ms: int, *, in_doubt: bool = False) -> int:
        """Return the window's first millisecond. A rolling window ignores `in_doubt` (an untrusted clock)."""
        return now_ms - self.length_ms + 1

    def covers(self, other: Window) -> bool:
        """Return True if this time window always contains the whole of the window `other`."""
        match other:
            case Rolling():
                return self.length_ms >= other.length_ms
            case Calendar():
                return self.length_ms >= _LONGEST_MS[other.period]
            case _:
                return False

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return ("rolling", self.length_ms)

    @property
    def past(self) -> str:
        """A phrase that names this time window in a message, such as "the last 24h"."""
        return f"the last {self}"

    def __str__(self) -> str:
        return wording.duration(self.length_ms)


@dataclass(frozen=True, slots=True)
class Calendar:
    """The current day, week (from Monday), month or year in a time zone."""

    period: Period
    zone: Zone

    def start_ms(self, now_ms: int, *, in_doubt: bool = False) -> int:
        """Return the window's first millisecond.

        While the clock is untrusted (`in_doubt`), crossing a boundary must not reset the budget. The window
        then acts as a rolling one, with the longest length that its period can have.
        """
        if in_doubt:
            return now_ms - _LONGEST_MS[self.period] + 1
        return self._moment(*self._first_day(now_ms))

    def end_ms(self, now_ms: int) -> int:
        """Return the first millisecond of the next period."""
        year, month, day = self._first_day(now_ms)
        if self.period is Period.YEAR:
            return self._moment(year + 1, 1, 1)
        if self.period is Period.MONTH:
            return self._moment(year + month // 12, month % 12 + 1, 1)
        days = 1 if self.period is Period.DAY else 7
        after = datetime(year, month, day, tzinfo=UTC) + timedelta(days=days)
        return self._moment(after.year, after.month, after.day)

    def _first_day(self, now_ms: int) -> tuple[int, int, int]:
        local = (_EPOCH + timedelta(milliseconds=now_ms)).astimezone(self.zone.tz)
        match self.period:
            case Period.DAY:
                first = local
            case Period.WEEK:
                first = local - timedelta(days=local.weekday())
            case Period.MONTH:
                first = local.replace(day=1)
            case Period.YEAR:
                first = local.replace(month=1, day=1)
        return first.year, first.month, first.day

    def _moment(self, year: int, month: int, day: int) -> int:
        """Return the start of a day in ms. If a clock change skips midnight, return the time of that change."""
        return (datetime(year, month, day, tzinfo=self.zone.tz) - _EPOCH) // timedelta(milliseconds=1)

    def covers(self, other: Window) -> bool:
        """Return True if this time window always contains `other`, which is assumed only if the two are equal."""
        return self == other

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return ("calendar", self.period.value, self.zone.name)

    @property
    def past(self) -> str:
        """A phrase that names the current calendar period in a message, such as "this day (UTC)"."""
        return f"this {self}"

    def __str__(self) -> str:
        return f"{self.period.value} ({self.zone.name})"


@dataclass(frozen=True, slots=True)
class Lifetime:
    """A window that covers everything this node has ever signed."""

    def start_ms(self, now_ms: int, *, in_doubt: bool = False) -> int:
        """Return a start time earlier than any spend."""
        return EVER_MS

    def covers(self, other: Window) -> bool:
        """Return True, because the wallet's lifetime contains every other time window."""
        return True

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return ("lifetime",)

    @property
    def past(self) -> str:
        """The phrase that names this time window in a message: "the wallet's lifetime"."""
        return "the wallet's lifetime"

    def __str__(self) -> str:
        return "lifetime"


Window = Rolling | Calendar | Lifetime

UNASKED = "unasked"
"""The only value of a window's `counts`."""


@dataclass(frozen=True, slots=True)
class Velocity:
    """A limit on spending within a time window: for the whole wallet, or per recipient or requesting client.

    Each node enforces its own part of the limit. None means no limit of that kind. Per recipient, `sum_sats`
    limits the amount received; otherwise it includes fees. With `only_unasked`, approved spends do not count.
    """

    window: Window
    sum_sats: int | None = None
    count: int | None = None
    fees_sats: int | None = None
    recipients: int | None = None
    per: Per | None = None
    line: int = field(default=0, compare=False)
    only_unasked: bool = False

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest, which omits the line."""
        per = None if self.per is None else self.per.value
        plain = (self.window.plain(), self.sum_sats, self.count, self.fees_sats, self.recipients, per)
        return (*plain, UNASKED) if self.only_unasked else plain

    def implies(self, other: Velocity) -> bool:
        """Return True if this spending limit is provably at least as strict as `other`."""
        return (
            self.per in {None, other.per}
            and (other.only_unasked or not self.only_unasked)
            and self.window.covers(other.window)
            and all(
                theirs is None or (ours is not None and ours <= theirs)
                for ours, theirs in (
                    (self.sum_sats, other.sum_sats),
                    (self.count, other.count),
                    (self.fees_sats, other.fees_sats),
                    (self.recipients, other.recipients),
                )
            )
        )


# Parsing.

_KEYS = ("window", "zone", "sum", "count", "fees", "recipients", "per", "counts")
_LIMITS = "`sum:`, `count:`, `fees:` or `recipients:`"
_WORDS = (*(period.value for period in Period), "lifetime")


def read_velocity(
    node: Node, zones: Callable[[str], Zone], zone: Zone | None = None, *, selects_tier: bool = False
) -> Velocity:
    """Parse one velocity limit, such as `{window: 24h, sum: 0.1btc, count: 5}`.

    `zones` looks up a time zone by name and raises ValueError if it is unknown. `zone` is the profile's own
    zone. `selects_tier` is True under a tier's `when`, where alone `counts` is allowed.
    """
    fields = Fields(node, _KEYS)
    window = _read_window(fields, zones, zone)
    total, count = fields.get("sum"), fields.get("count")
    fees, recipients = fields.get("fees"), fields.get("recipients")
    if total is count is fees is recipients is None:
        raise ProfileError(node.line, node.path, f"sets no limit; write {_LIMITS}")
    per = _read_per(fields.get("per"))
    if recipients is not None and per is Per.RECIPIENT:
        raise ProfileError(
            recipients.line,
            recipients.path,
            "cannot be counted per recipient; remove `per: recipient`, or use `sum:`, `count:` or `fees:`",
        )
    return Velocity(
        window,
        None if total is None else SATS.read(total),
        None if count is None else COUNT.read(count),
        None if fees is None else SATS.read(fees),
        None if recipients is None else COUNT.read(recipients),
        per,
        node.line,
        _read_counts(fields.get("counts"), selects_tier=selects_tier),
    )


def _read_counts(node: Node | None, *, selects_tier: bool) -> bool:
    if node is None:
        return False
    if not selects_tier:
        raise ProfileError(
            node.line,
            node.path,
            "applies only under a tier's `when:`; remove it, since this window counts every spend",
        )
    hint = f"write {UNASKED}, or leave it out to count every spend"
    word = need_text(node, hint)
    if word != UNASKED:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is not a valid value; {hint}")
    return True


def _read_window(fields: Fields, zones: Callable[[str], Zone], zone: Zone | None) -> Window:
    hint = "write the length of the rolling window, such as `window: 24h`, or one of " + ", ".join(_WORDS)
    node = fields.need("window", hint)
    word = node.value if isinstance(node, Scalar) else None
    if word in {period.value for period in Period}:
        return Calendar(Period(word), _read_zone(fields, zones, zone))
    named = fields.get("zone")
    if named is not None:
        raise ProfileError(
            named.line,
            named.path,
            "applies only to a window of day, week, month or year; remove it",
        )
    if word == "lifetime":
        return Lifetime()
    try:
        return Rolling(DURATION.read(node))
    except ProfileError as error:
        raise ProfileError(error.line, error.path, f"{error.text}, or one of {', '.join(_WORDS)}") from None


def _read_zone(fields: Fields, zones: Callable[[str], Zone], zone: Zone | None) -> Zone:
    hint = "write the calendar's time zone, such as `zone: Europe/Berlin` or `zone: UTC`"
    if zone is not None and fields.get("zone") is None:
        return zone
    node = fields.need("zone", hint)
    name = need_text(node, hint)
    try:
        return zones(name)
    except ValueError:
        raise ProfileError(
            node.line, node.path, f"`{shown(name, 40)}` is not a known time zone; {hint}"
        ) from None


def _read_per(node: Node | None) -> Per | None:
    if node is None:
        return None
    hint = "write recipient, initiator or kind, or leave it out for the whole wallet"
    word = need_text(node, hint)
    if word not in {per.value for per in Per}:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is not a valid value; {hint}")
    return Per(word)
