"""Limits how many requests each caller may make."""

from __future__ import annotations

import time
from collections.abc import Hashable

from cluster.errors import UsageError

__all__ = ["RateLimit"]

_MOST_CALLERS = 4_096
_BURST_S = 2


class RateLimit:
    """A token bucket for each caller, which holds two seconds of requests. Only recent callers are remembered."""

    def __init__(self, per_second: int) -> None:
        self._per_second = per_second
        self._buckets: dict[Hashable, tuple[float, float]] = {}

    def count(self, caller: Hashable) -> None:
        """Count one request. Raise UsageError if the caller has made too many."""
        now_s, burst = time.monotonic(), _BURST_S * self._per_second
        left, since_s = self._buckets.pop(caller, (burst, now_s))
        left = min(burst, left + (now_s - since_s) * self._per_second)
        self._buckets[caller] = (left - 1 if left >= 1 else left), now_s
        if len(self._buckets) > _MOST_CALLERS:
            del self._buckets[next(iter(self._buckets))]
        if left < 1:
            raise UsageError(
                f"more than {self._per_second:,} requests a second; repeat this one in a moment",
                code="rate-limited",
            )
