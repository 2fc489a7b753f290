"""Limits the questions about payments that are under way to one member, so that no other order waits behind them."""

from __future__ import annotations

WINDOW_BYTES = 64 * 1024
"""A link of 50 kB/s carries this in little over a second."""

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 4_000, 30_000
"""How long a member may be silent before the questions under way count as lost. It doubles each time."""

KEEP_MS = 15_000
"""How long a question waits to be sent. It outlasts its round, so that a slow member also books the payment."""


class OrderWindow[Asker]:
    """Holds encoded orders. Messages are numbered in the order in which they are sent, and so answered."""

    def __init__(self) -> None:
        self._waiting: dict[bytes, tuple[Asker, int]] = {}
        self._under_way: dict[bytes, int] = {}
        """By order, the number of its message."""
        self._pause_ms = FIRST_PAUSE_MS
        self._silent_since_ms = 0

    @property
    def has_waiting(self) -> bool:
        """True if an order waits to be sent."""
        return bool(self._waiting)

    def put(self, order: bytes, asker: Asker, now_ms: int) -> None:
        """Queue an order, unless it is under way. A repeat keeps its place in the queue."""
        self._note_silence(now_ms)
        if order not in self._under_way:
            self._waiting[order] = asker, now_ms + KEEP_MS

    def take(self, now_ms: int) -> list[tuple[bytes, Asker]]:
        """Remove and return the oldest orders that fit into the window. Call `note_sent` for each."""
        self._note_silence(now_ms)
        room = WINDOW_BYTES - sum(map(len, self._under_way))
        taken = []
        for order, (asker, until_ms) in list(self._waiting.items()):
            if now_ms > until_ms:
                del self._waiting[order]
            elif room > 0:
                del self._waiting[order]
                taken.append((order, asker))
                room -= len(order)
        return taken

    def note_sent(self, order: bytes, number: int, now_ms: int) -> None:
        """Note the number of the message that carries an order."""
        if not self._under_way:
            self._silent_since_ms = now_ms
        self._under_way[order] = number

    def note_answered(self, number: int, now_ms: int) -> None:
        """Note the answer to any message. Earlier ones have been answered too, or were lost with a connection."""
        self._under_way = {order: its for order, its in self._under_way.items() if its > number}
        self._pause_ms = FIRST_PAUSE_MS
        self._silent_since_ms = now_ms

    def _note_silence(self, now_ms: int) -> None:
        if self._under_way and now_ms - self._silent_since_ms >= self._pause_ms:
            self._under_way.clear()
            self._pause_ms = min(2 * self._pause_ms, LONGEST_PAUSE_MS)
