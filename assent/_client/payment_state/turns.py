"""Makes a busy user of the client's lock leave it free now and then. Those who wait for it only poll."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from cluster.io.storage.datadir import DataDir

__all__ = ["TURN_S", "LockTurns"]

TURN_S = 1.0
"""How long one user may have the lock, in all, before it lets the others in."""

_ASIDE_S = 0.1
"""A waiting command retries twice in this time."""


class LockTurns:
    """Keeps the time for which one thread has held the client's lock."""

    def __init__(self) -> None:
        self._held_s = self._left_at = 0.0
        self._contention = 0

    def give_way(self, datadir: DataDir) -> None:
        """Pause if the turn is over and somebody has waited for the lock. Do not hold the lock."""
        if self._held_s < TURN_S:
            return
        self._held_s, before, self._contention = 0.0, self._contention, datadir.contention_stamp()
        if before != self._contention:
            time.sleep(max(0.0, self._left_at + _ASIDE_S - time.monotonic()))

    @contextmanager
    def holding(self) -> Iterator[None]:
        """Count a `with` block towards the turn."""
        start = time.monotonic()
        try:
            yield
        finally:
            self._left_at = time.monotonic()
            self._held_s += self._left_at - start
