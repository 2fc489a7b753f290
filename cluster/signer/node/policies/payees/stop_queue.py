"""Chooses the open proposals that a tick assesses. That edits and compares policies, so a flood must take turns."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.machine.pacing import rate_limits

_MANY = 32
"""A proposer with more open stops than this has them assessed in turns."""

_AT_ONCE = 64
TURN_MS = 1_000


class StopQueue:
    """Limits the work that one proposer's stops cause. None is dropped, and none delays another proposer's."""

    def __init__(self, is_backed: Callable[[Dossier], bool]) -> None:
        """`is_backed` returns True for a stop that does not rest on its proposer's word alone."""
        self._is_backed = is_backed
        self._turns = rate_limits(_AT_ONCE, TURN_MS)
        self.unread: set[bytes] = set()
        """The ids of the open proposals that have had news since they were last assessed."""

    def due(self, waiting: Sequence[Dossier], monotonic_ms: int) -> list[Dossier]:
        """Return those of the open proposals to assess now. List the least recently assessed first."""
        counts = Counter(dossier.proposer for dossier in waiting if dossier.is_stop)
        due = []
        for dossier in sorted(waiting, key=lambda it: it.id not in self.unread):
            is_free = not dossier.is_stop or counts[dossier.proposer] <= _MANY
            is_urgent = dossier.id in self.unread and self._is_backed(dossier)
            if is_free or is_urgent or self._turns[dossier.proposer].take(monotonic_ms):
                due.append(dossier)
        self.unread &= {dossier.id for dossier in waiting} - {dossier.id for dossier in due}
        return due
