"""Whose clock is wrong: what the others say, where letters come too late or too early to count.

A letter is good for a minute, so a machine whose clock is further off than that is not heard, or hears nobody. What
the clocks of the others show decides nothing; it lets people be told of a wrong clock, and not of a missing machine.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from statistics import median_low

from cluster.machine.step import Now
from cluster.machine.turn import MESSAGE_LIFE_MS

__all__ = ["Apart", "OtherClocks", "apart", "apart_words"]

FRESH_MS = 60_000
"""How long it counts what another clock said."""

_UNITS = ((86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"))


class OtherClocks:
    """What the clocks of others said last, and when that came on this machine's monotonic clock."""

    def __init__(self) -> None:
        self._heard: dict[bytes, tuple[int, int]] = {}

    def receive(self, who: bytes, clock_ms: int, now: Now) -> None:
        """Somebody (identity key) says what time it is."""
        self._heard[who] = clock_ms, now.monotonic_ms

    def ahead_ms(self, now: Now) -> dict[bytes, int]:
        """How far each of them is ahead of this machine's wall clock."""
        return {
            who: clock_ms + now.monotonic_ms - heard_ms - now.wall_ms
            for who, (clock_ms, heard_ms) in self._heard.items()
            if now.monotonic_ms - heard_ms <= FRESH_MS
        }


@dataclass(frozen=True, slots=True)
class Apart:
    """Which clocks are wrong: this one by `own_ms` (0 where it is not), ahead or behind; or those of `others`, by name.

    `by` are those who say so of this one.
    """

    own_ms: int = 0
    by: tuple[str, ...] = ()
    others: Mapping[str, int] = field(default_factory=dict)

    def __str__(self) -> str:
        if not self.own_ms:
            wrong = (f"the clock of {name} is {apart_words(ms)}" for name, ms in self.others.items())
            return "; ".join(wrong) + ": set it there" if self.others else ""
        whose = "the others: set it" if len(self.by) > 1 else f"that of {self.by[0]}: set the wrong one"
        return f"this clock is {apart_words(self.own_ms)} {'of ' if self.own_ms > 0 else ''}{whose}"


def apart(ahead_ms: Mapping[str, int]) -> Apart:
    """Which clocks are wrong, by how far each other is ahead of this one: this one, if most others say so."""
    wrong = {name: ms for name, ms in ahead_ms.items() if abs(ms) > MESSAGE_LIFE_MS}
    if 2 * len(wrong) > len(ahead_ms):
        return Apart(-median_low(wrong.values()), tuple(wrong))
    return Apart(others=wrong)


def apart_words(ahead_ms: int) -> str:
    """How far a clock is off: "9 days behind"."""
    size, unit = next(one for one in _UNITS if abs(ahead_ms) >= 2 * one[0] or one[1] == "minute")
    count = round(abs(ahead_ms) / size)
    return f"{count} {unit}{'' if count == 1 else 's'} {'ahead' if ahead_ms > 0 else 'behind'}"
