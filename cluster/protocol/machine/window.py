"""Limits the unanswered messages to one peer, so that a backlog is sent no faster than the peer answers it."""

from __future__ import annotations

from collections.abc import Hashable

from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, transfer_ms

MAX_BYTES = 64 * 1024
"""No further message is sent while this much is unanswered. It is about a second on the slowest link."""

LONGEST_TIMEOUT_MS = 16_000

_MAX_OVERDUE = 256


class Window:
    """The messages to one peer that await an answer, each under a key of the caller's choice.

    A peer reads in order, so an answer also frees the places of all earlier messages, which were lost or ignored.
    All places are freed if nothing is answered for twice the latest round trip, or for `longest_ms`.
    """

    def __init__(self, places: int, longest_ms: int = LONGEST_TIMEOUT_MS) -> None:
        self._places = places
        self._longest_ms = longest_ms
        self._sizes: dict[Hashable, int] = {}
        self._sent_ms: dict[Hashable, int] = {}
        self._since_ms = 0
        self._timeout_ms = FIRST_PAUSE_MS

    @property
    def due_ms(self) -> int:
        """The monotonic time at which the unanswered messages count as lost."""
        return self._since_ms + self._timeout_ms + transfer_ms(sum(self._sizes.values()))

    def has_room(self, now_ms: int) -> bool:
        """Return True if another message may be sent."""
        self._expire(now_ms)
        return len(self._sizes) < self._places and sum(self._sizes.values()) < MAX_BYTES

    def awaits(self, key: Hashable, now_ms: int) -> bool:
        """Return True if a message may still be on its way, so that a repeat would only add load."""
        return key in self._sizes and now_ms < self.due_ms

    def sent(self, key: Hashable, size: int, now_ms: int) -> None:
        """Note that a message of `size` bytes was sent."""
        self._expire(now_ms)
        if not self._sizes:
            self._since_ms = now_ms
        self._sizes[key] = size
        self._sent_ms[key] = now_ms
        if len(self._sent_ms) > self._places + _MAX_OVERDUE:
            del self._sent_ms[next(iter(self._sent_ms))]

    def answered(self, key: Hashable, now_ms: int) -> None:
        """Note the answer to a message. A late one lengthens the timeout, and an unknown one is ignored."""
        if (sent_ms := self._sent_ms.pop(key, None)) is not None:
            self._since_ms = now_ms
            self._timeout_ms = min(max(FIRST_PAUSE_MS, 2 * (now_ms - sent_ms)), self._longest_ms)
        while key in self._sizes:
            del self._sizes[next(iter(self._sizes))]

    def clear(self) -> None:
        """Free all places, because the peer has restarted or was replaced."""
        self._sizes.clear()
        self._sent_ms.clear()
        self._timeout_ms = FIRST_PAUSE_MS

    def _expire(self, now_ms: int) -> None:
        if self._sizes and now_ms >= self.due_ms:
            self._sizes.clear()
