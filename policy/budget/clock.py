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
        """True if daily or monthly limits must not reset at midnight, because the clock may have been manipulated."""
        return self.in_doubt or self.sworn


class Hour(Struct, frozen=True):
    """The correction for a policy clock that ran ahead of real time. That clock can never be set back.

    `ahead_ms` is the current lead. `bound_ms` is the trusted lead, or None before the time is first confirmed.
    A confirmation may advance the policy clock to the confirmed time plus `bound_ms`. Once set, only peers
    (`by_peers`) can change `bound_ms`. Otherwise an attacker could set the system clock back, get the owner to
    confirm it, and then correct it, which would free up spending limits early.
    """

    ahead_ms: int = 0
    bound_ms: int | None = None
    by_peers: bool = False


NO_HOUR = Hour()
"""The policy clock's offset from wall time before any wall time has been confirmed."""


class PolicyClock(Struct, frozen=True):
    """A tamper-resistant clock for policy rules, so that changing the system time cannot reset a spending
    limit.

    `anchor_ms` is the last known time, and `anchor_monotonic_ms` the monotonic reading at that moment.
    `confirmed` is True once peers or the owner agreed with that time, and `vouched` if peers did. `hour` is
    this clock's lead over wall time. An unconfirmed clock gets no forward tolerance, or each restart would gain
    `SLACK_MS`.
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
        """Return this clock advanced to the present, ignoring the wall clock if it has jumped.

        A jump is a difference of more than `SLACK_MS` from the time that the monotonic clock predicts. A
        forward jump would free up spending limits early, and a backward one would keep approvals from expiring.
        A restart gains no time, and a monotonic clock that went back counts as stopped.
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
    """Return True if enough peers, min(t, n-1), confirm this node's time `wall_ms` to within `SLACK_MS`.

    Any t peers include an honest one, since at most t-1 nodes are malicious. A wallet with n == t has only t-1
    peers, so one of those must be honest. Pass one clock per peer, never this node's own. Take each from a
    signed message that is bound to this node's current boot.
    """
    need = min(t, n - 1)
    return need > 0 and sum(abs(clock - wall_ms) <= SLACK_MS for clock in peer_clocks_ms) >= need
