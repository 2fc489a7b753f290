"""Tells which payments wait for a slow or jammed channel, so that they delay none that can use another."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import islice

from cluster.features.channels.host.paying.attempts import Attempts
from lightning.values import MAX_HTLCS

MAX_ASIDE = 1_024
"""The most payments that wait for slow channels without counting as active."""

SLOW_MS = 10_000
"""A channel is slow unless each of its slots has carried a payment within this time."""


class Lines:
    """When each channel's latest payments succeeded, on the monotonic clock."""

    def __init__(self) -> None:
        self._paid_ms: dict[bytes, deque[int]] = {}

    def note_paid(self, channel_ids: Iterable[bytes], now_ms: int) -> None:
        """Note that a payment through these channels has succeeded."""
        for channel_id in channel_ids:
            self._paid_ms.setdefault(channel_id, deque(maxlen=MAX_HTLCS)).append(now_ms)

    def moved_at_ms(self, channel_ids: Iterable[bytes]) -> int:
        """Return when a payment through one of these channels last succeeded, or 0."""
        return max((self._paid_ms[key][-1] for key in channel_ids if key in self._paid_ms), default=0)

    def aside(self, attempts: Mapping[bytes, Attempts], now_ms: int) -> set[bytes]:
        """Return the ids of the payments that wait for a slow channel."""
        waiting = (key for key, it in attempts.items() if any(self._is_slow(c, now_ms) for c in it.awaited))
        return set(islice(waiting, MAX_ASIDE))

    def _is_slow(self, channel_id: bytes, now_ms: int) -> bool:
        times = self._paid_ms.get(channel_id)
        return times is None or len(times) < MAX_HTLCS or now_ms - times[0] > SLOW_MS
