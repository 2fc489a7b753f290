"""The time that budgets go by: it only moves forwards, and no faster than time really passes.

Anyone who can set a node's wall clock must gain nothing: a clock set forwards must not roll a window, and a clock
set back must not fill one anew. So the wall clock is believed only within two minutes of what the monotonic
clock allows since an *anchor*, a moment that is known. The two minutes are granted once per anchor, not
once per reading, or a reading each second would let the clock run a hundred times too fast.

What hour it is, is another question, and a wall clock may have been wrong when it was first asked. When a confirmed
hour lies behind the policy's time, that time neither jumps back nor waits: it counts on, and the node remembers how far
it runs ahead. So everything stays as old as it is, and nothing is refilled twice.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import replace

SLACK_MS = 2 * 60_000
"""How far the wall clock may run ahead of the anchor plus the monotonic time elapsed."""

SPREAD_MS = 4 * SLACK_MS
"""How far two confirmations by honest peers may part: each is good to the slack, one more lies between, and the clocks
of two peers may differ by as much. If they could part by more, having each confirmed in turn would make time."""


class ClockReading(Struct, frozen=True):
    """The hour by the policy's clock, and whether the wall clock claims another that nobody has confirmed yet.

    `sworn` says that its owner alone set it back from what was settled before.
    """

    now_ms: int
    in_doubt: bool
    sworn: bool = False

    @property
    def rolls(self) -> bool:
        """Whether a day, week, month or year counts as a rolling window: an owner could make any minute a midnight."""
        return self.in_doubt or self.sworn


class Hour(Struct, frozen=True):
    """How far the policy's time runs ahead of the hour, as it was confirmed last.

    `bound_ms` is how far it did when that was settled: an hour plus this much is a time that has surely passed. The
    first word settles it, and peers' word instead of an owner's (`by_peers`). If each word did, anyone who sets a clock
    back, has it confirmed and sets it right again would win the time between. None: nobody has said anything yet.
    """

    ahead_ms: int = 0
    bound_ms: int | None = None
    by_peers: bool = False


NO_HOUR = Hour()
"""Nobody has confirmed any hour yet."""


class PolicyClock(Struct, frozen=True):
    """What is known about time: the last policy time, the anchor it is measured from, the doubt, and the hour.

    `confirmed` says that peers or the owner confirmed the anchor; after a start nobody has yet, and then no slack is
    granted either (a node restarted a thousand times would gain it each time). `vouched` says that peers did.
    """

    now_ms: int
    anchor_ms: int
    anchor_monotonic_ms: int
    confirmed: bool
    in_doubt: bool
    vouched: bool
    hour: Hour

    @classmethod
    def first(cls, *, wall_ms: int, monotonic_ms: int) -> PolicyClock:
        """A node's very first start: it must begin somewhere, but the hour is in doubt like any other."""
        return cls.restarted(last_ms=wall_ms, monotonic_ms=monotonic_ms, hour=NO_HOUR)

    @classmethod
    def restarted(cls, *, last_ms: int, monotonic_ms: int, hour: Hour) -> PolicyClock:
        """After a restart: time goes on from the last policy time on record; the gap is in doubt."""
        return cls(last_ms, last_ms, monotonic_ms, confirmed=False, in_doubt=True, vouched=False, hour=hour)

    def read(self, *, wall_ms: int, monotonic_ms: int) -> PolicyClock:
        """The clock after one reading of both clocks.

        Within the slack the wall clock counts. Beyond it only the monotonic time since the anchor does: a jump,
        or the gap across a restart, rolls no window. A monotonic clock that went back counts as standing still.
        A wall clock that fell behind is a jump as well: by it, what is good until some moment would be good for ever.
        """
        elapsed = max(0, monotonic_ms - self.anchor_monotonic_ms)
        known_ms, said_ms = self.anchor_ms + elapsed, wall_ms + self.hour.ahead_ms
        slack = SLACK_MS if self.confirmed else 0
        jumped = not known_ms - SLACK_MS <= said_ms <= known_ms + slack
        now_ms = max(self.now_ms, known_ms if jumped else said_ms)
        # A machine that slept may have its clock set back to when it did: nobody vouched for that.
        vouched = self.vouched and not jumped
        return replace(self, now_ms=now_ms, in_doubt=jumped or not self.confirmed, vouched=vouched)

    def confirm(self, *, wall_ms: int, monotonic_ms: int, by_peers: bool) -> PolicyClock:
        """Peers agree with the wall clock, or the owner says that it is right: a new anchor, and never behind the last.

        Time that this clock missed is made up for, as far as it has surely passed.
        """
        old = self.hour
        trusted_ms = 0 if old.bound_ms is None or (by_peers and not old.by_peers) else old.bound_ms
        now_ms = max(self.now_ms, wall_ms + trusted_ms)
        ahead_ms = now_ms - wall_ms
        if ahead_ms <= trusted_ms + SPREAD_MS:
            ahead_ms = trusted_ms
        hour = replace(old, ahead_ms=ahead_ms)
        if by_peers or old.bound_ms is None:
            hour = Hour(ahead_ms, ahead_ms, by_peers)
        anchor_ms = wall_ms + ahead_ms
        return PolicyClock(
            now_ms, anchor_ms, monotonic_ms, confirmed=True, in_doubt=False, vouched=by_peers, hour=hour
        )

    @property
    def reading(self) -> ClockReading:
        """What the judge is given."""
        sworn = self.hour.bound_ms is not None and self.hour.ahead_ms != self.hour.bound_ms
        return ClockReading(self.now_ms - self.hour.ahead_ms, self.in_doubt, sworn)


def peers_agree(wall_ms: int, peer_clocks_ms: Iterable[int], *, n: int, t: int) -> bool:
    """Whether min(t, n-1) peers' clocks, each from a letter signed over this boot, are within the slack of ours.

    At most t-1 nodes are evil, so min(t, n-1) includes an honest one wherever n > t or fewer are evil. The
    caller gives one clock per peer, never its own.
    """
    need = min(t, n - 1)
    return need > 0 and sum(abs(clock - wall_ms) <= SLACK_MS for clock in peer_clocks_ms) >= need
