"""Detection of a cloned or rolled-back peer, by checking that its runs form one consistent record log.

A life is one run of the peer's process, identified by its boot id. An honest log only grows and every start
adds a record, so each run's log heights are all above those of earlier runs. Arrival order proves nothing,
since the coordinator can delay and reorder. Order is proved by echoes: a peer's heartbeat that refers to one of
this node's heartbeats must be the later of the two.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.messages.heads import MAX_STATEMENTS
from cluster.messages.statements import Statement

TWO_LIVES = "peer-two-lives"
"""The code for two processes of one node running at the same time."""

ROLLED_BACK = "peer-rolled-back"
"""The code for a node that runs, or ran, from an older copy of its records, so that its log has forked."""

MAX_LIVES = 8
"""The most process runs tracked per peer. The run with the longest record log is never dropped."""


@dataclass(frozen=True, slots=True)
class Doubt:
    """Evidence that a peer was cloned or rolled back: a code, and two conflicting log heads that it signed."""

    code: str
    newer: Statement
    older: Statement


@dataclass(slots=True)
class _Life:
    """The lowest and highest log heads that a peer signed in one run of its process and one log generation.

    `first_beat` is the number of heartbeats that this node had sent when it first saw the run, and
    `spoke_after` is the latest of those heartbeats that the run echoed. A `past` run was dismissed as evidence,
    and is kept only for the peer's own rollback check.
    """

    low: Statement
    high: Statement
    first_beat: int
    spoke_after: int = 0
    past: bool = False

    def after(self, other: _Life) -> bool:
        """Return True if a heartbeat proves that this run of the peer was still alive after `other` was first seen."""
        return self.spoke_after > other.first_beat

    def widen(self, statement: Statement) -> None:
        if statement.place < self.low.place:
            self.low = statement
        # Of two equal statements keep the later one, since everything before it is consistent with it.
        if statement.place >= self.high.place and statement.sequence >= self.high.sequence:
            self.high = statement


class Lives:
    """One peer's signed log heads, grouped by process run, which are compared to detect a clone or rollback."""

    def __init__(self) -> None:
        self._lives: dict[tuple[bytes, int], _Life] = {}
        self._settled_beat = -1

    def take(self, statement: Statement, *, beat: int, echo: int = 0) -> Doubt | None:
        """Add a peer's signed log head, and return evidence of a clone or rollback if it conflicts with another.

        Args:
            statement: the peer's verified log head.
            beat: the number of heartbeats that this node has sent so far.
            echo: the number of the local heartbeat that the peer's message refers to, or 0.
        """
        fork = self._check_fork(statement)
        key = (statement.boot_id, statement.lineage)
        life = self._lives.get(key)
        if life is None or (life.past and echo > self._settled_beat):
            life = self._lives[key] = _Life(statement, statement, beat)
            self._evict()
        life.widen(statement)
        life.spoke_after = max(life.spoke_after, echo)
        return fork or self._check_order(key, life)

    @property
    def statements(self) -> tuple[Statement, ...]:
        """The highest signed log head of each run in the peer's latest log generation, highest first."""
        highs = sorted(
            (life.high for life in self._lives.values()), key=lambda high: high.place, reverse=True
        )
        return tuple(high for high in highs if high.lineage == highs[0].lineage)[:MAX_STATEMENTS]

    def outdone(self, statement: Statement) -> bool:
        """Return True if `statement` is stale: another run of the peer's process has reported as long a log."""
        return any(
            life.high.place >= statement.place
            for life in self._lives.values()
            if not life.past and life.high.boot_id != statement.boot_id
        )

    def settle(self, beat: int) -> None:
        """Stop treating the peer's past process runs as evidence of a clone or rollback, as it is trusted again.

        A run counts again if it echoes a heartbeat later than `beat`, which proves that it is still running.
        """
        self._settled_beat = beat
        for life in self._lives.values():
            life.past = True

    def _check_fork(self, statement: Statement) -> Doubt | None:
        """Return evidence if two processes share one boot id. Within one process, a message with a higher
        sequence number never has a shorter log.
        """
        for life in self._lives.values():
            if life.past or life.low.boot_id != statement.boot_id:
                continue
            for known in (life.low, life.high):
                rises = statement.sequence - known.sequence
                grows = _compare(statement.place, known.place)
                conflicts = grows == 0 and statement.head != known.head
                if conflicts or rises * grows < 0 or (rises == 0 and grows != 0):
                    return Doubt(TWO_LIVES, statement, known)
        return None

    def _check_order(self, key: tuple[bytes, int], life: _Life) -> Doubt | None:
        """Return evidence if the peer's runs overlap in time (a clone, checked first) or in log height (a rollback)."""
        others = [
            (lineage, other)
            for (boot_id, lineage), other in self._lives.items()
            if boot_id != key[0] and not other.past and not life.past
        ]
        for _, other in others:
            if life.after(other) and other.after(life):
                return Doubt(TWO_LIVES, life.high, other.high)
        for lineage, other in others:
            later, earlier = (other, life) if other.after(life) else (life, other)
            if later.after(earlier) and later.low.place <= earlier.high.place:
                return Doubt(ROLLED_BACK, later.low, earlier.high)
            both_low, both_high = (
                max(life.low.height, other.low.height),
                min(life.high.height, other.high.height),
            )
            if lineage == key[1] and both_low <= both_high:
                return Doubt(ROLLED_BACK, later.high, earlier.high)
        return None

    def _evict(self) -> None:
        if len(self._lives) <= MAX_LIVES:
            return
        furthest = max(self._lives, key=lambda key: self._lives[key].high.place)
        del self._lives[next(key for key in self._lives if key != furthest)]


def _compare(first: tuple[int, int], second: tuple[int, int]) -> int:
    return (first > second) - (first < second)
