"""Keeps a node's policy clock, and restores it from the records."""

from __future__ import annotations

from cluster.protocol.machine.step import Now
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NodeJoined, SeatTaken
from cluster.protocol.records.signer.clocks import (
    BootRecord,
    ClockCorrected,
    ClockRecord,
    HourRecord,
    RecoveredRecord,
    SpendsMoved,
)
from cluster.protocol.records.signer.sources import UnrequestedSpend
from policy.budget.clock import NO_HOUR, SLACK_MS, ClockReading, Hour, PolicyClock
from policy.budget.elapsed import Correction, Corrections, Moment

CLOCK_EVERY_MS = 3_600_000
"""How often the policy clock is stored, so that a restart loses little time."""


class Timekeeper:
    """The part of a judge that knows the time, how far to trust it, and since when budgets count as used up."""

    def __init__(self) -> None:
        self.corrections = Corrections()
        self._exhausted_ms: int | None = None
        self._rebuilt_at_ms = 0
        self._recovery_open = False
        self._clock: PolicyClock | None = None
        self._asleep_ms = 0
        self._last_ms: int | None = None
        self._written_ms = 0
        self._hour = NO_HOUR
        self._in_doubt_ms: int | None = None
        self._pending_move: SpendsMoved | None = None

    def _apply_to_clock(self, entry: Body) -> None:
        match entry:
            case NodeJoined() | SeatTaken():
                self._apply_to_clock(RecoveredRecord(entry.at_ms, confirmed=False))
            case RecoveredRecord(at_ms=at_ms, confirmed=confirmed):
                # An unconfirmed time comes from the wall clock, which may be years off in either direction.
                guessed_ms = max(self._exhausted_ms or 0, at_ms, self._last_ms or 0)
                self._exhausted_ms = at_ms if confirmed else guessed_ms
                self._rebuilt_at_ms = at_ms - self._hour.ahead_ms if confirmed else 0
                self._recovery_open = not confirmed
                # An unconfirmed wall time must not advance the policy clock and so end a freeze or cooldown.
                if confirmed or self._last_ms is None:
                    self._last_ms = max(self._last_ms or 0, at_ms)
            case ClockRecord(policy_ms=policy_ms):
                self._last_ms = max(self._last_ms or 0, policy_ms)
                # No budget window may pass before the clock is confirmed, and a snapshot drops earlier clock
                # records.
                if self._recovery_open:
                    self._exhausted_ms = max(self._exhausted_ms or 0, policy_ms)
            case ClockCorrected():
                self.corrections.all.append(Correction(entry.before_ms, entry.after_ms, entry.by_peers))
            case HourRecord():
                self._hour = Hour(entry.ahead_ms, entry.bound_ms, entry.by_peers)
            case SignedRecord(budget_ms=budget_ms) | UnrequestedSpend(budget_ms=budget_ms):
                self._last_ms = max(self._last_ms or 0, budget_ms)
                if self._clock is not None and self._clock.in_doubt and self._in_doubt_ms is None:
                    self._pending_move = SpendsMoved(entry.at_ms, budget_ms, budget_ms, None)
            case PaymentBooked(budget_ms=budget_ms):  # never under an untrusted clock
                self._last_ms = max(self._last_ms or 0, budget_ms)
            case SpendsMoved():
                self._pending_move = None
                self._in_doubt_ms = entry.since_ms if entry.by_ms is None else None
            case BootRecord(at_ms=at_ms):
                self._last_ms = self._last_ms if self._last_ms is not None else at_ms
            case _:
                pass

    def see_clock(self, now: Now) -> None:
        """Update the policy clock from a reading of the system clocks.

        A system suspend is treated as a restart. The monotonic clock stops during a suspend, so an attacker
        could set the wall clock back by the suspend's length without causing a visible jump.
        """
        if self._clock is not None and now.asleep_ms - self._asleep_ms <= SLACK_MS:
            self._clock = self._clock.read(wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms)
            return
        self._asleep_ms = now.asleep_ms
        last_ms, hour = self._last_ms, self._hour
        if self._clock is not None:
            last_ms, hour = self._clock.now_ms, self._clock.hour
        if last_ms is None:
            self._clock = PolicyClock.first(wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms)
        else:
            self._clock = PolicyClock.restarted(last_ms=last_ms, monotonic_ms=now.monotonic_ms, hour=hour)

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        """Trust the current system time. `by_peers` is True if other nodes confirmed it, False if the owner did."""
        before_ms = self.budget_time(now)
        assert self._clock is not None  # created by budget_time
        self._asleep_ms = now.asleep_ms
        self._clock = self._clock.confirm(
            wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms, by_peers=by_peers
        )
        if self._in_doubt_ms is not None:
            by_ms = self._clock.now_ms - before_ms
            self._pending_move = SpendsMoved(now.wall_ms, self._in_doubt_ms, before_ms, by_ms)
        self._written_ms = 0  # store the confirmed time at once

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        """Return a record that dates this node's restore, once its clock is trusted. Budgets refill from then."""
        if not self._recovery_open or self.clock_in_doubt:
            return None
        return RecoveredRecord(self.budget_time(now), confirmed=True)

    def reading(self, now: Now) -> ClockReading:
        """Return the current time as the policy sees it."""
        self.see_clock(now)
        assert self._clock is not None  # created by see_clock
        return self._clock.reading

    @property
    def clock_in_doubt(self) -> bool:
        """True if the system time is untrusted: nobody has confirmed it since a jump or a restart."""
        return self._clock is None or self._clock.in_doubt

    @property
    def is_undated(self) -> bool:
        """True if the node is new or was restored, and its budgets' windows wait for a confirmed date."""
        return self._recovery_open

    @property
    def clock_vouched(self) -> bool:
        """True if peers have confirmed the wall clock, and it has not jumped since."""
        return self._clock is not None and self._clock.vouched and not self._clock.in_doubt

    def clock_entry(self, now: Now) -> ClockRecord | HourRecord | SpendsMoved | None:
        """Return the next record needed to restore the budget clock after a restart, or None if all are stored.

        Corrected dates for spends signed under an untrusted clock come first. Next comes a newly confirmed
        system time, and last the hourly reading of the budget clock.
        """
        if self._pending_move is not None:
            return self._pending_move
        policy_ms = self.budget_time(now)
        assert self._clock is not None  # created by budget_time
        hour = self._clock.hour
        if hour != self._hour and hour.bound_ms is not None:
            return HourRecord(now.wall_ms, hour.ahead_ms, hour.bound_ms, hour.by_peers)
        if policy_ms - self._written_ms < CLOCK_EVERY_MS:
            return None
        self._written_ms = policy_ms
        return ClockRecord(now.wall_ms, policy_ms)

    def budget_time(self, now: Now) -> int:
        """Return the current time in ms on the tamper-resistant clock by which budgets date spends."""
        self.see_clock(now)
        assert self._clock is not None  # created by see_clock
        return self._clock.now_ms

    def moment(self, now: Now) -> Moment:
        """Return the present moment, to be stored as the start of a cooldown or delay."""
        return Moment(self.budget_time(now), self.clock_vouched)

    @property
    def _ahead_ms(self) -> int:
        """The milliseconds by which the tamper-resistant clock that budgets use is ahead of the system time."""
        return self._hour.ahead_ms if self._clock is None else self._clock.hour.ahead_ms
