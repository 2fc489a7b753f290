"""Records about time: process starts, the policy clock (which budgets use), and adjustments after a clock change."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes16, Bytes32, Millis
from cluster.protocol.records.log import Body


class BootRecord(Body, frozen=True):
    """The process started. `boot_id` is the random id of this run."""

    boot_id: Bytes16


class ClockRecord(Body, frozen=True):
    """A reading of the policy clock, which budgets use. After a restart that clock resumes from this value."""

    policy_ms: Millis


class HourRecord(Body, frozen=True):
    """Peers or the owner confirmed the time. The record holds the offset between wall time and the budgets'
    clock.

    It is written at the first confirmation, and again when the clocks differ. `policy.budget.clock.Hour`
    explains the fields.
    """

    ahead_ms: Millis
    bound_ms: Millis
    by_peers: bool


class ClockCorrected(Body, frozen=True):
    """A confirmation moved the policy clock from `before_ms` to `after_ms`. Cooldowns and delays allow for it."""

    before_ms: Millis
    after_ms: Millis
    by_peers: bool


class SpendsMoved(Body, frozen=True):
    """A correction to the time of some spends, so that a node's downtime does not expire them from budgets
    early.

    It covers spends signed after a restart and before the clock was confirmed (`since_ms` to `until_ms`).
    Budgets treat them as `by_ms` later. `by_ms` is None while the length of the downtime is unknown.
    """

    since_ms: Millis
    until_ms: Millis
    by_ms: Millis | None


class RecoveredRecord(Body, frozen=True):
    """The node was restored from its seed phrase. Its past spending is unknown, so budgets start out exhausted.

    The record is repeated with `confirmed` once the clock is confirmed. Otherwise restoring with the clock set
    back would refill all budgets at once. At the start of a coordinator's log, it marks a recreated database.
    """

    confirmed: bool


class CutOffRecord(Body, frozen=True):
    """The node has run for `running_ms` since it last had all that a coordinator held. With 0, it has caught up.

    It was connected to a coordinator for `connected_ms` of that time.
    """

    running_ms: Millis
    connected_ms: Millis


class PeersHeardRecord(Body, frozen=True):
    """How long each peer had been silent at `policy_ms`. `sure` is True if peers had confirmed the clock then."""

    policy_ms: Millis
    sure: bool
    silences: tuple[tuple[Bytes32, Millis], ...]
