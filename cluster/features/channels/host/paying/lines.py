"""Tells which payments wait for a slow or jammed channel, so that they delay none that can use another."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Mapping

from cluster.features.channels.host.paying.arrivals import FAILURES_MS, MAX_FAILURES
from cluster.features.channels.host.paying.attempts import Attempts
from lightning.values import MAX_HTLCS

MAX_ASIDE = 1_024
"""The most payments that wait for slow channels. They do not count as active."""

SLOW_MS = 2_000
"""A channel is slow unless each of its slots has carried a payment within this time."""


class Lines:
    """When each channel's latest payments succeeded and failed, on the monotonic clock."""

    def __init__(self) -> None:
        self._paid_ms: dict[bytes, deque[int]] = {}
        self._failed_ms: dict[tuple[bytes, bytes], deque[int]] = {}
        self._failing_until_ms: dict[tuple[bytes, bytes], int] = {}
        """By client and channel, until when it has had too many failures."""

    def note_paid(self, channel_ids: Iterable[bytes], now_ms: int) -> None:
        """Note that a payment through these channels has succeeded."""
        for channel_id in channel_ids:
            self._paid_ms.setdefault(channel_id, deque(maxlen=MAX_HTLCS)).append(now_ms)

    def takes_failure(self, client: bytes, channel_id: bytes, now_ms: int) -> bool:
        """Count a failure against a channel. Return False if the client was already told to stop using that one."""
        key = client, channel_id
        if now_ms < self._failing_until_ms.get(key, 0):
            return False
        times = self._failed_ms.setdefault(key, deque(maxlen=MAX_FAILURES))
        times.append(now_ms)
        if len(times) == MAX_FAILURES and now_ms < times[0] + FAILURES_MS:
            self._failing_until_ms[key] = self._failed_ms.pop(key)[0] + FAILURES_MS
        return True

    def failing(self, client: bytes, now_ms: int) -> set[bytes]:
        """Return the channels in which too many of a client's payments have failed."""
        return {key for (its, key), ms in self._failing_until_ms.items() if its == client and now_ms < ms}

    def full(self, attempts: Mapping[bytes, Attempts], now_ms: int) -> set[bytes]:
        """Return the slow channels for which enough payments wait to fill every slot again."""
        counts = Counter(key for it in attempts.values() for key in it.awaited)
        return {key for key, count in counts.items() if count >= MAX_HTLCS and self.is_slow(key, now_ms)}

    def aside(self, attempts: Mapping[bytes, Attempts], now_ms: int) -> list[bytes]:
        """Return the ids of the payments that wait for a slow channel, the oldest first."""
        return [key for key, it in attempts.items() if any(self.is_slow(c, now_ms) for c in it.awaited)]

    def is_slow(self, channel_id: bytes, now_ms: int, payments: int = MAX_HTLCS) -> bool:
        """Return True unless a channel has lately carried so many payments."""
        times = self._paid_ms.get(channel_id)
        return times is None or len(times) < payments or now_ms - times[-payments] > SLOW_MS
