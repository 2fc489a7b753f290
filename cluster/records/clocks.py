"""Records about time: process starts, the policy clock (which budgets use), and adjustments after a clock change."""

from __future__ import annotations

from cluster.messages.kinds import Bytes16, Millis
from cluster.records.log import Body


class BootRecord(Body, frozen=True):
    """The process started. `boot_id` is the random id of this run."""

    boot_id: Bytes16


class ClockRecord(Body, frozen=True):
    """A reading of the policy clock, which budgets use. After a restart that clock resumes from this value."""

    policy_ms: Millis


class HourRecord(Body, frozen=True):
    """The offset between the wall clock and the clock that budgets use, as confirmed by peers or the owner.

    It is written at the first confirmation and when the two clocks differ. See `policy.budget.clock.Hour` for
    the fields.
    """

    ahead_ms: Millis
    bound_ms: Millis
    by_peers: bool


class SpendsMoved(Body, frozen=True):
    """A clock correction: budgets date the spends signed from `since_ms` to `until_ms` later by `by_ms`.

    They were signed after a restart, before the clock was confirmed, so the downtime before them must not age
    them out of the budgets. `by_ms` is None while the length of that downtime is unknown.
    """

    since_ms: Millis
    until_ms: Millis
    by_ms: Millis | None


class RecoveredRecord(Body, frozen=True):
    """The node was restored from its seed phrase and recovery data, so its budgets start exhausted at this
    time.

    It is written again, with `confirmed`, when the clock is first confirmed. Otherwise a restore with the clock
    set back would make every budget window expire at once. In a coordinator's log, before the first boot
    record, it means that the database was lost and recreated.
    """

    confirmed: bool
