"""Chooses the dealers of a resharing when more than t may deal, so that all new holders sign one transcript."""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.dealing_statements import DealersChosen
from cluster.protocol.members.exchange import publish
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import Identity

TURN_MS = 60_000
"""How long a coordinator leaves the choice to each one before it in the roster. Two choices can stall a change."""


class DealerChooser:
    """Publishes one choice for each attempt, as soon as t valid contributions have arrived."""

    def __init__(self, roster_store: RosterStore, identity: Identity) -> None:
        self._roster_store = roster_store
        self._identity = identity
        self._ready_ms: dict[bytes, int] = {}

    def tick(self, turn: Turn) -> int | None:
        """Choose where that is due, and return the next deadline on the monotonic clock."""
        roster_store, now_ms = self._roster_store, turn.now.monotonic_ms
        order = [
            key for key in roster_store.history.current.members if roster_store.history.is_coordinator(key)
        ]
        if not roster_store.history.shares or roster_store.me not in order:
            return None
        deadlines = []
        for topic, attempt in roster_store.dealings.attempts.items():
            is_settled = attempt.is_forced or attempt.certificates() or any(attempt.of_kind(DealersChosen))
            dealt, t = list(attempt.dealt().values()), attempt.parent.target.t
            if is_settled or not attempt.is_linked or len(dealt) < t:
                continue
            due_ms = self._ready_ms.setdefault(topic, now_ms) + order.index(roster_store.me) * TURN_MS
            if due_ms > now_ms:
                deadlines.append(due_ms)
            else:
                publish(
                    roster_store,
                    DealersChosen(topic, tuple(dealt[:t])),
                    self._identity,
                    turn.now.wall_ms,
                    turn.store,
                )
        return min(deadlines, default=None)
