"""Decides when a client or approver switches to another coordinator. Any coordinator will do, as none is trusted."""

from __future__ import annotations

from collections.abc import Sequence

SILENT_MS = 6_000
"""Fail over if the coordinator is silent for this long."""

STALLED_MS = 30_000
"""Fail over if work is still pending after this long. The old coordinator keeps working on the requests it has."""

MIN_FAILOVER_MS = 2_000
"""The minimum time between failovers caused by a suspect reply, which prevents a busy loop."""


class Failover:
    """Round-robin failover among a roster's coordinators. `turned` counts the failovers."""

    def __init__(self, coordinators: Sequence[bytes]) -> None:
        """Start with the first of these identity keys."""
        self.all = tuple(coordinators)
        self._index = 0
        self._since_ms: int | None = None
        self._heard_at_ms = 0
        self._turned_ms: int | None = None
        self.turned = 0
        self._doubted = False

    @property
    def current(self) -> bytes:
        """The identity key of the current coordinator."""
        return self.all[self._index]

    def turn_to(self, coordinator: bytes, now_ms: int) -> None:
        """Switch to this coordinator."""
        self._index = self.all.index(coordinator)
        self._since_ms = self._heard_at_ms = now_ms

    def heard(self, sender: bytes, now_ms: int) -> None:
        """Note that a coordinator sent a valid message."""
        if sender == self.current:
            self._heard_at_ms = now_ms

    def doubt(self, sender: bytes) -> None:
        """Schedule a switch away from coordinator `sender`, if it is in use, after a false or unverifiable reply."""
        self._doubted = self._doubted or sender == self.current

    def turns(self, now_ms: int, *, stalls: bool) -> bool:
        """Switch to the next coordinator if the current one is silent, suspect or too slow. Return True if
        switched.

        Slowness counts only if `stalls` is True, which means that work is pending.
        """
        if self._since_ms is None:
            self._since_ms = self._heard_at_ms = now_ms
        is_silent = now_ms - self._heard_at_ms >= SILENT_MS
        is_stalled = stalls and now_ms - self._since_ms >= STALLED_MS
        rested = self._turned_ms is None or now_ms - self._turned_ms >= MIN_FAILOVER_MS
        if len(self.all) == 1 or not (is_silent or is_stalled or (self._doubted and rested)):
            return False
        self._turned_ms = now_ms
        self.turned += 1
        self._index = (self._index + 1) % len(self.all)
        self._since_ms = self._heard_at_ms = now_ms
        self._doubted = False
        return True
