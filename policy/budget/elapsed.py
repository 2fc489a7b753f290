"""Measure how much time has safely passed since a stored moment, for cooldowns and delays.

The policy clock counts running time, and jumps forward when somebody confirms a later date. Such a jump counts
as elapsed only if peers confirmed the clock both before the moment and at the jump. Otherwise the owner could skip a
wait by setting the clock, and downtime from before a wait would count towards it.
"""

from __future__ import annotations

from bisect import bisect_right

from msgspec import Struct

from policy.budget.clock import SPREAD_MS


class Moment(Struct, frozen=True):
    """A reading of the policy clock. `sure` is True if peers had confirmed the clock then. Store both fields."""

    policy_ms: int
    sure: bool


class Correction(Struct, frozen=True):
    """A confirmation by peers or the owner, which moved the policy clock from `before_ms` to `after_ms`."""

    before_ms: int
    after_ms: int
    by_peers: bool


class Corrections:
    """All confirmations of one node's clock, oldest first."""

    def __init__(self) -> None:
        self.all: list[Correction] = []

    def elapsed_ms(self, moment: Moment, now_ms: int) -> int:
        """Return the time that has safely passed between `moment` and `now_ms` on the policy clock."""
        return max(0, now_ms - self.corrected(moment).policy_ms)

    def corrected(self, moment: Moment) -> Moment:
        """Return `moment`, moved forward by every later jump of the clock that must not count as elapsed."""
        start_ms, sure = moment.policy_ms, moment.sure
        first = bisect_right(self.all, moment.policy_ms, key=lambda correction: correction.after_ms)
        for jump in self.all[first:]:
            if sure and jump.by_peers:
                continue
            # A restart can set the clock back to before the moment. SPREAD_MS is the tolerance of peers' clocks,
            # so that alternating confirmations by the owner and by peers gain nothing.
            start_ms += jump.after_ms - max(jump.before_ms, moment.policy_ms) + SPREAD_MS
            if not sure:
                start_ms = min(start_ms, jump.after_ms)  # no worse than beginning again
            sure = sure or jump.by_peers
        return Moment(start_ms, sure)
