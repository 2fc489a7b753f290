"""The clock that times policy rules. It never runs backwards and never runs faster than real time.

An attacker who can set a node's wall clock must gain nothing: setting it forwards must not advance a budget
window, and setting it back must not let a window be used twice. The wall clock is therefore trusted only within
two minutes of the expected time: a known time (the *anchor*) plus the monotonic time since. This tolerance does
not add up over readings; otherwise one reading a second could make the clock run a hundred times too fast.

The wall clock may have been wrong when first read. If peers or the owner confirm a wall time that is behind
this clock, this clock is not set back: it keeps running, and the node stores the difference (`Hour`). Elapsed
times are thus preserved, and no budget is restored twice.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import replace

SLACK_MS = 2 * 60_000
"""How far the wall clock may differ from the last known time plus the monotonic time elapsed since."""

SPREAD_MS = 4 * SLACK_MS
"""The largest error between two clock confirmations by honest peers: four times the tolerance `SLACK_MS`.

Each of the two confirmations may be off by one tolerance, the clock may drift by one between them, and two
peers' clocks may differ by one more. If honest confirmations could differ by more, alternating between them
would gain time.
"""


class ClockReading(Struct, frozen=True):
    """The current time, for use by policy rules, with flags that say how far it can be trusted.

    `in_doubt` is True if the system clock has jumped, or if neither peers nor the owner have confirmed it yet.
    `sworn` is True if the clock was set back and only the owner, not peers, has confirmed the new time.
    """

    now_ms: int
    in_doubt: bool
    sworn: bool = False

    @property
    def rolls(self) -> bool:
        """True if the time is unverified and could fake a new day, so calendar limits must act as rolling windows."""
        return self.in_doubt or self.sworn


class Hour(Struct, frozen=True):
    """The offset (`ahead_ms`) by which the policy's never-decreasing clock is ahead of the confirmed wall time.

    `bound_ms` is the trusted offset: when a wall time is confirmed, the policy clock may advance to that time
    plus `bound_ms`. It is None until the first confirmation, after which only peers (`by_peers`) can change it.
    If the owner's confirmation could too, an attacker could set the system clock back, get that time confirmed,
    and then correct the clock, which would advance every budget window by the difference.
    """

    ahead_ms: int = 0
    bound_ms: int | None = None
    by_peers: bool = False


NO_HOUR = Hour()
"""The policy clock's offset from wall time before any wall time has been confirmed."""


class PolicyClock(Struct, frozen=True):
    """The state of the clock that times policy rules, which resists changes to the system's wall clock.

    `anchor_ms` is a known time, taken at `anchor_monotonic_ms`. `confirmed` is True once peers or the owner
    have confirmed that time, and `vouched` if peers did. After a start the clock is unconfirmed and may not run
    ahead at all, since each restart would otherwise gain `SLACK_MS`. `hour` is the offset from wall time.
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
        """Return the clock for a node's first start. It begins at the wall time, unconfirmed."""
        return cls.restarted(last_ms=wall_ms, monotonic_ms=monotonic_ms, hour=NO_HOUR)

    @classmethod
    def restarted(cls, *, last_ms: int, monotonic_ms: int, hour: Hour) -> PolicyClock:
        """Return the clock after a restart. It resumes from the last stored policy time, unconfirmed."""
        return cls(last_ms, last_ms, monotonic_ms, confirmed=False, in_doubt=True, vouched=False, hour=hour)

    def read(self, *, wall_ms: int, monotonic_ms: int) -> PolicyClock:
        """Return the clock updated with a reading of the wall and monotonic clocks.

        The expected time is the last known time plus the monotonic time since. The wall clock is used only if
        it is within `SLACK_MS` of that, so a jump or a restart advances no budget window. A monotonic clock
        that went back counts as stopped. A wall clock that falls behind also counts as a jump, since it would
        keep approvals from ever expiring.
        """
        elapsed = max(0, monotonic_ms - self.anchor_monotonic_ms)
        known_ms, claimed_ms = self.anchor_ms + elapsed, wall_ms + self.hour.ahead_ms
        slack = SLACK_MS if self.confirmed else 0
        jumped = not known_ms - SLACK_MS <= claimed_ms <= known_ms + slack
        now_ms = max(self.now_ms, known_ms if jumped else claimed_ms)
        # After a suspend, the wall clock could be set back to the time of suspension, so a jump cancels the
        # peers' confirmation.
        vouched = self.vouched and not jumped
        return replace(self, now_ms=now_ms, in_doubt=jumped or not self.confirmed, vouched=vouched)

    def confirm(self, *, wall_ms: int, monotonic_ms: int, by_peers: bool) -> PolicyClock:
        """Return this clock, updated after peers or the owner have confirmed that the real time is `wall_ms`.

        The time used for policy rules never moves back. It moves forward only by time that has certainly passed.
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
        """The current wall time according to this clock, with flags that say whether policy rules can trust it."""
        sworn = self.hour.bound_ms is not None and self.hour.ahead_ms != self.hour.bound_ms
        return ClockReading(self.now_ms - self.hour.ahead_ms, self.in_doubt, sworn)


def peers_agree(wall_ms: int, peer_clocks_ms: Iterable[int], *, n: int, t: int) -> bool:
    """Return True if at least min(t, n-1) peers' clocks are within `SLACK_MS` of `wall_ms`.

    At most t-1 nodes are malicious, so t agreeing peers include an honest one. If n == t, that holds only with
    fewer than t-1 malicious nodes. Pass one clock per peer, each from a signed message bound to this boot, and
    never this node's own.
    """
    need = min(t, n - 1)
    return need > 0 and sum(abs(clock - wall_ms) <= SLACK_MS for clock in peer_clocks_ms) >= need
