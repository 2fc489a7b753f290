"""Leaves a duty to others for a while, so that an ordinary day causes no work between members."""

from __future__ import annotations

from collections.abc import Hashable, Iterable


class Patience[K: Hashable]:
    """Finds the keys that have been there at every look for `wait_ms`. They are in `late`."""

    def __init__(self, wait_ms: int) -> None:
        self._wait_ms = wait_ms
        self._late_at_ms: dict[K, int] = {}
        self.late: set[K] = set()

    def look(self, keys: Iterable[K], now_ms: int) -> None:
        """Take the keys that are there now."""
        self._late_at_ms = {key: self._late_at_ms.get(key, now_ms + self._wait_ms) for key in keys}
        self.late = {key for key, at_ms in self._late_at_ms.items() if at_ms <= now_ms}

    def due_ms(self) -> int | None:
        """Return when the next key will be late, or None."""
        return min((at_ms for key, at_ms in self._late_at_ms.items() if key not in self.late), default=None)
