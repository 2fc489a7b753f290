"""Bounds the work that each client can ask of a host. Nothing is stored, so a restart forgets it."""

from __future__ import annotations


class Allowances:
    """Each client has up to `most` units, and regains one every `every_ms` on the monotonic clock."""

    def __init__(self, most: int, every_ms: int) -> None:
        self._most, self._every_ms = most, every_ms
        self._full_at_ms: dict[bytes, int] = {}

    def has_left(self, client: bytes, now_ms: int) -> bool:
        """Return True if a client has at least one unit."""
        return self._full_at_ms.get(client, now_ms) - now_ms <= (self._most - 1) * self._every_ms

    def use(self, client: bytes, units: int, now_ms: int) -> None:
        """Take units from a client, even more than it has. A negative number gives some back."""
        self._full_at_ms[client] = max(self._full_at_ms.get(client, now_ms), now_ms) + units * self._every_ms
