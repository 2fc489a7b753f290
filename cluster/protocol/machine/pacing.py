"""Decides when a message may be sent or repeated. All times are on the monotonic clock."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 2_000, 60_000

ATTENDED_PAUSE_MS = 8_000
"""The longest pause before a question is repeated for which a person or a command waits."""

SLOWEST_BYTES_PER_S = 50_000
"""The slowest link for which the pauses allow."""


def transfer_ms(size: int) -> int:
    """Return how long `size` bytes take on the slowest link, rounded down to whole seconds."""
    return size // SLOWEST_BYTES_PER_S * 1_000


class Backoff:
    """The pause before a message or a failed step is repeated. It doubles with each try, up to `longest_ms`."""

    __slots__ = ("_first_ms", "_longest_ms", "_transfer_ms", "due_ms", "pause_ms", "sent_ms")

    def __init__(self, first_ms: int = FIRST_PAUSE_MS, longest_ms: int = LONGEST_PAUSE_MS) -> None:
        self._first_ms = first_ms
        self._longest_ms = longest_ms
        self._transfer_ms = 0
        self.pause_ms = 0
        self.due_ms = 0
        self.sent_ms: int | None = None

    def is_due(self, now_ms: int) -> bool:
        """Return True if the message was never sent, or its pause is over."""
        return self.sent_ms is None or now_ms >= self.due_ms

    def next_pause_ms(self) -> int:
        """Double the pause and return it, for a caller that keeps the time itself."""
        self.pause_ms = min(max(self._first_ms, 2 * self.pause_ms), self._longest_ms)
        return self.pause_ms

    def sent(self, now_ms: int, size: int = 0) -> None:
        """Note that a message of `size` bytes was sent, and begin the next pause."""
        self.sent_ms = now_ms
        self._transfer_ms = transfer_ms(size)
        self.due_ms = now_ms + self.next_pause_ms() + self._transfer_ms

    def reset(self) -> None:
        """Go back to the first pause, after an answer or a reconnection.

        That pause still counts from the last try, so a peer cannot cause a flood by answering or reconnecting.
        """
        self.pause_ms = 0
        if self.sent_ms is not None:
            self.due_ms = self.sent_ms + self._first_ms + self._transfer_ms


class RateLimit:
    """Allows `burst` units, such as messages that get no answer, at once and then one in `every_ms`."""

    __slots__ = ("_every_ms", "_saved_ms", "due_ms")

    def __init__(self, burst: int, every_ms: int) -> None:
        self._every_ms = every_ms
        self._saved_ms = (burst - 1) * every_ms
        self.due_ms = -self._saved_ms

    def has_left(self, now_ms: int) -> bool:
        """Return True if at least one unit is left."""
        return now_ms >= self.due_ms

    def use(self, units: int, now_ms: int) -> None:
        """Count units, even more than are left. A negative number gives some back."""
        self.due_ms = max(self.due_ms, now_ms - self._saved_ms) + units * self._every_ms

    def take(self, now_ms: int, units: int = 1) -> bool:
        """Count units and return True if at least one is left, or return False if they must wait until `due_ms`."""
        if has_left := self.has_left(now_ms):
            self.use(units, now_ms)
        return has_left


def rate_limits(burst: int, every_ms: int) -> defaultdict[Hashable, RateLimit]:
    """Return a `RateLimit` for each key. No key is forgotten before a restart."""
    return defaultdict(lambda: RateLimit(burst, every_ms))
