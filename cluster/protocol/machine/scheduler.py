"""A scheduler for message handlers' timers. It polls them only when needed, so that they do not slow signing."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Kind

SIGNING = frozenset(
    {Kind.REQUEST, Kind.PROPOSE, Kind.VERDICT, Kind.NONCES, Kind.ORDER, Kind.PARTIAL_SIGNATURES, Kind.FINAL}
)
"""The kinds of message in a successful signing session."""

MAX_IDLE_MS = 250
"""The longest time for which timers are skipped. Some handlers check the time without setting a deadline."""


class HandlerScheduler:
    """Polls the message handlers' timers only when one is due, or after an event that may have changed them."""

    def __init__(self) -> None:
        self._due_ms: int | None = None
        self._idle_period = range(0)

    def disturb(self) -> None:
        """Make the next `tick` poll the message handlers, even if none of their timers has expired."""
        self._idle_period = range(0)

    def tick(self, wake: Callable[[Turn], Iterable[int | None]], turn: Turn) -> int | None:
        """Run the handlers by calling `wake`, unless nothing is due yet, and return their earliest deadline.

        `wake` returns the deadline of each handler on the monotonic clock.
        """
        now_ms = turn.now.monotonic_ms
        if now_ms not in self._idle_period:
            dues = [due for due in wake(turn) if due is not None]
            self._due_ms = min(dues, default=None)
            self._idle_period = range(now_ms, min([now_ms + MAX_IDLE_MS, *dues]))
        return self._due_ms
