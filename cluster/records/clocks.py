"""Records about time: starts, the policy clock, and adjustments that follow a clock change."""

from __future__ import annotations

from cluster.messages.kinds import Bytes16, Millis
from cluster.records.log import Body


class BootRecord(Body, frozen=True):
    """The machine started with this boot id."""

    boot_id: Bytes16


class ClockRecord(Body, frozen=True):
    """A reading of the policy clock, which budgets use, so that it resumes from here after a restart."""

    policy_ms: Millis


class HourRecord(Body, frozen=True):
    """Peers or the owner confirmed the wall time, either for the first time or as differing from the policy
    clock.

    The fields are those of `policy.budget.clock.Hour`.
    """

    ahead_ms: Millis
    bound_ms: Millis
    by_peers: bool


class SpendsMoved(Body, frozen=True):
    """Spends signed from `since_ms` to `until_ms`, while the clock was untrusted, count as `by_ms` later.

    This places the machine's downtime before those spends. `by_ms` is None while the downtime is unknown.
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
