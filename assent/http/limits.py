"""Limits how many requests each caller may make."""

from __future__ import annotations

import time
from collections.abc import Hashable

from cluster.errors import UsageError
from cluster.io.transport.bucket import Bucket

__all__ = ["RateLimit"]

_MOST_CALLERS = 4_096
_BURST_S = 2


class RateLimit:
    """A token bucket for each caller, which holds two seconds of requests. Only recent callers are remembered."""

    def __init__(self, per_second: int) -> None:
        self._per_second = per_second
        self._buckets: dict[Hashable, Bucket] = {}

    def count(self, caller: Hashable, spare: float = 0.0) -> None:
        """Count one request. Raise UsageError if it would not leave the share `spare` of the bucket."""
        now_s, burst = time.monotonic(), _BURST_S * self._per_second
        bucket = self._buckets.pop(caller, None) or Bucket(self._per_second, burst, now_s)
        self._buckets[caller] = bucket  # the most recently used is last
        if len(self._buckets) > _MOST_CALLERS:
            del self._buckets[next(iter(self._buckets))]
        if not bucket.take(1, now_s, spare * burst):
            raise UsageError(
                f"more than {self._per_second:,} requests a second; repeat this one in a moment",
                code="rate-limited",
            )
