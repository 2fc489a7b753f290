"""Desks that have no part in a signature rest while its letters come and go."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from cluster.machine.turn import Turn
from cluster.messages.kinds import Kind

SIGNING = frozenset(
    {Kind.REQUEST, Kind.PROPOSE, Kind.VERDICT, Kind.NONCES, Kind.ORDER, Kind.PARTIAL_SIGNATURES, Kind.FINAL}
)
"""The letters of a signature that goes well."""

LONGEST_MS = 250
"""After this long, any letter wakes them: some look at the time without naming one."""


class Rest:
    """Wakes desks when one of them is due, or when something happened that may concern them."""

    def __init__(self) -> None:
        self._due_ms: int | None = None
        self._rests = range(0)

    def disturb(self) -> None:
        """They are woken at the end of this step."""
        self._rests = range(0)

    def tick(self, wake: Callable[[Turn], Iterable[int | None]], turn: Turn) -> int | None:
        """Call `wake` unless they rest: it says when each is due (monotonic clock). When the first is due."""
        now_ms = turn.now.monotonic_ms
        if now_ms not in self._rests:
            dues = [due for due in wake(turn) if due is not None]
            self._due_ms = min(dues, default=None)
            self._rests = range(now_ms, min([now_ms + LONGEST_MS, *dues]))
        return self._due_ms
