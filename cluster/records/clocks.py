"""What is remembered of time: starts, the clock that budgets go by, and what moved with it."""

from __future__ import annotations

from cluster.messages.kinds import Bytes16, Millis
from cluster.records.log import Body


class BootRecord(Body, frozen=True):
    """The machine started: its boot id."""

    boot_id: Bytes16


class ClockRecord(Body, frozen=True):
    """The time that budgets go by, in ms, so that a restart knows where it stood."""

    policy_ms: Millis


class HourRecord(Body, frozen=True):
    """Peers or the owner confirmed the hour, and it is another than the policy's time, or was never confirmed before.

    The fields are those of `policy.budget.clock.Hour`.
    """

    ahead_ms: Millis
    bound_ms: Millis
    by_peers: bool


class SpendsMoved(Body, frozen=True):
    """What was signed while the clock was in doubt, from `since_ms` to `until_ms`, counts so much later.

    The time that the machine was off lies before it. `by_ms` is None while nobody knows how much that was.
    """

    since_ms: Millis
    until_ms: Millis
    by_ms: Millis | None


class RecoveredRecord(Body, frozen=True):
    """This node was rebuilt from words and recovery data: its budgets start exhausted at this time.

    Written once more, `confirmed`, when the time is confirmed for the first time after: the machine may have been
    rebuilt with its clock set back, and its windows would else be over at once. In a coordinator's chain it says,
    before the first start, that its database was lost and begins anew.
    """

    confirmed: bool
