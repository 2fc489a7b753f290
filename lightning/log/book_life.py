"""Estimates how long a channel's book lasts, and words the warning for its owners."""

from __future__ import annotations

from lightning.log.capacity import LOW_BOOK_LOCKS
from lightning.log.closing_duty import RENEW, locks_left
from lightning.log.state import Channel, Stage

_WARNING_SHARE, _WARNING_DAYS, _DAY_BLOCKS = 8, 14, 144

_STRETCH_SHARE, _LEAST_STRETCH = 32, 512
"""A pace is measured over this part of the book, so that a short burst gives no warning."""


class Paces:
    """By channel, the tip and the locks left at the ends of its last three stretches. A restart begins anew."""

    def __init__(self) -> None:
        self._marks: dict[bytes, list[tuple[int, int]]] = {}

    def follow(self, channel: Channel, tip: int) -> None:
        """Note a certified channel. `tip` is 0 if it is unknown."""
        marks, left = self._marks.get(channel.id, []), locks_left(channel)
        stretch = max(_usable(channel) // _STRETCH_SHARE, _LEAST_STRETCH)
        if tip and (not marks or marks[-1][1] - left >= stretch):
            self._marks[channel.id] = [*marks[-2:], (tip, left)]

    def locks_a_day(self, channel: Channel, tip: int) -> int:
        """Return the pace since the last whole stretch began, or 0. The first stretch may be only a catch-up."""
        marks = self._marks.get(channel.id, [])
        if len(marks) < 3 or not tip:
            return 0
        height, left = marks[1]
        return max(0, left - locks_left(channel)) * _DAY_BLOCKS // max(1, tip - height)


def is_near_end(channel: Channel) -> bool:
    """Return True if an eighth of the book is left, or less."""
    return locks_left(channel) - LOW_BOOK_LOCKS <= _usable(channel) // _WARNING_SHARE


def book_warning(channel: Channel, tip: int, locks_a_day: int = 0) -> str | None:
    """Return `book_outlook` with its advice."""
    outlook = book_outlook(channel, tip, locks_a_day)
    return outlook and f"{outlook}; {RENEW}"


def book_outlook(channel: Channel, tip: int, locks_a_day: int = 0) -> str | None:
    """Return a line for the owners of an open channel whose book has an eighth left, or two weeks.

    Without a recent pace, the average one counts once half of the book is used. `tip` is 0 if it is unknown.
    """
    left, age_blocks = locks_left(channel) - LOW_BOOK_LOCKS, tip - channel.proposal.birth_height
    if channel.stage is not Stage.FUNDED:
        return None
    if left <= 0:
        return "its book is nearly used up, so it takes no payments and closes by itself"
    days, used = None, _usable(channel) - left
    if locks_a_day:
        days = left // locks_a_day
    elif used >= left and age_blocks >= _DAY_BLOCKS:
        days = left * age_blocks // (used * _DAY_BLOCKS)
    if not is_near_end(channel) and (days is None or days > _WARNING_DAYS):
        return None
    life = f"about {max(1, left // 2):,} more payments"
    if days is not None:
        time = {0: "less than a day", 1: "about a day"}.get(days, f"about {days:,} days")
        life = f"{time} at its {'recent' if locks_a_day else 'average'} pace, or {life}"
    return f"its book lasts for {life}, then it closes by itself"


def _usable(channel: Channel) -> int:
    return (1 << channel.proposal.book.bits) - LOW_BOOK_LOCKS
