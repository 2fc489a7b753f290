"""Diagnosis of clock skew between machines.

A message is valid for a minute, so a machine whose clock is off by more cannot communicate. The times that
peers report affect no decision. They only let the user be told that a clock is wrong, instead of that a machine
is missing.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from statistics import median_low

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.types import MESSAGE_LIFE_MS

__all__ = ["ClockSkew", "PeerClocks", "diagnose_skew", "format_skew"]

FRESH_MS = 60_000
"""How long a peer's reported time is used."""

_UNITS = ((86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"))


class PeerClocks:
    """The wall-clock time that each peer last reported, and when that report arrived (local monotonic clock)."""

    def __init__(self) -> None:
        self._reports: dict[bytes, tuple[int, int]] = {}

    def receive(self, who: bytes, clock_ms: int, now: Now) -> None:
        """Note the wall time reported by the peer with identity key `who`."""
        self._reports[who] = clock_ms, now.monotonic_ms

    def ahead_ms(self, now: Now) -> dict[bytes, int]:
        """Return how far each recently reported clock is ahead of the local wall clock."""
        return {
            who: clock_ms + now.monotonic_ms - received_ms - now.wall_ms
            for who, (clock_ms, received_ms) in self._reports.items()
            if now.monotonic_ms - received_ms <= FRESH_MS
        }


@dataclass(frozen=True, slots=True)
class ClockSkew:
    """A diagnosis of which machines' clocks are wrong.

    If the local clock is wrong, `own_ms` is how far ahead it is (negative: behind) of the peers named in `by`.
    Otherwise `own_ms` is 0, and `others` maps the name of each peer with a wrong clock to its offset.
    """

    own_ms: int = 0
    by: tuple[str, ...] = ()
    others: Mapping[str, int] = field(default_factory=dict)

    def __str__(self) -> str:
        if not self.own_ms:
            wrong = (f"the clock of {name} is {format_skew(ms)}" for name, ms in self.others.items())
            return "; ".join(wrong) + ": set it there" if self.others else ""
        reference = "the others: set it" if len(self.by) > 1 else f"that of {self.by[0]}: set the wrong one"
        return f"this clock is {format_skew(self.own_ms)} {'of ' if self.own_ms > 0 else ''}{reference}"


def diagnose_skew(ahead_ms: Mapping[str, int]) -> ClockSkew:
    """Work out whose clock is wrong from each peer's clock offset. If most peers differ, blame the local clock."""
    wrong = {name: ms for name, ms in ahead_ms.items() if abs(ms) > MESSAGE_LIFE_MS}
    if 2 * len(wrong) > len(ahead_ms):
        return ClockSkew(-median_low(wrong.values()), tuple(wrong))
    return ClockSkew(others=wrong)


def format_skew(ahead_ms: int) -> str:
    """Format a clock offset, such as "9 days behind"."""
    size, unit = next(
        candidate for candidate in _UNITS if abs(ahead_ms) >= 2 * candidate[0] or candidate[1] == "minute"
    )
    count = round(abs(ahead_ms) / size)
    return f"{count} {unit}{'' if count == 1 else 's'} {'ahead' if ahead_ms > 0 else 'behind'}"
