"""Detection of a cloned or rolled-back peer, by checking that its runs form one consistent record log.

A life is one run of the peer's process, identified by its boot id. An honest log only grows and every start
adds a record, so each run's log heights are all above those of earlier runs. Arrival order proves nothing,
since the coordinator can delay and reorder. Order is proved by echoes: a peer's heartbeat that refers to one of
this node's heartbeats must be the later of the two.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.messages.heads import MAX_STATEMENTS
from cluster.protocol.messages.statements import Statement

TWO_LIVES = "peer-two-lives"
"""The code for two processes of one node running at the same time."""

ROLLED_BACK = "peer-rolled-back"
"""The code for a node that runs, or ran, from an older copy of its records, so that its log has forked."""

MAX_LIVES = 8
"""The most process runs tracked per peer. The run with the longest record log is never dropped."""


@dataclass(frozen=True, slots=True)
class Doubt:
    """Proof that a peer was cloned or rolled back: two signed reports of its log position that conflict."""

    code: str
    newer: Statement
    older: Statement


@dataclass(slots=True)
class _Life:
    """The range of log positions that a peer reported between one start and the next, in one log generation.

    This node's numbered heartbeats date the run. It was first seen at heartbeat `first_beat`, and it last
    acknowledged heartbeat `spoke_after`. If `past` is True, the run no longer counts against the peer, and is
    kept only for the peer's own rollback check.
    """

    low: Statement
    high: Statement
    first_beat: int
    spoke_after: int = 0
    past: bool = False

    def after(self, other: _Life) -> bool:
        """Return True if this peer process was provably still running after the process `other` first appeared."""
        return self.spoke_after > other.first_beat

    def widen(self, statement: Statement) -> None:
        if statement.place < self.low.place:
            self.low = statement
        # Of two equal statements keep the later one, since everything before it is consistent with it.
        if statement.place >= self.high.place and statement.sequence >= self.high.sequence:
            self.high = statement


class Lives:
    """Detects that one peer was cloned or rolled back, by comparing the log positions that its processes sign."""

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
        """The furthest signed log position from each of the peer's processes, highest first.

        Positions from before the peer's last accepted rollback are omitted.
        """
        highs = sorted(
            (life.high for life in self._lives.values()), key=lambda high: high.place, reverse=True
        )
        return tuple(high for high in highs if high.lineage == highs[0].lineage)[:MAX_STATEMENTS]

    def outdone(self, statement: Statement) -> bool:
        """Return True if `statement` is outdated, because another process of the peer reported a log as long."""
        return any(
            life.high.place >= statement.place
            for life in self._lives.values()
            if not life.past and life.high.boot_id != statement.boot_id
        )

    def settle(self, beat: int) -> None:
        """Stop counting the peer's processes seen so far as evidence against it, because it is trusted again.

        A process counts again if it proves that it still runs, by acknowledging a heartbeat later than `beat`.
        """
        self._settled_beat = beat
        for life in self._lives.values():
            life.past = True

    def _check_fork(self, statement: Statement) -> Doubt | None:
        """Return proof of a clone if `statement` contradicts an earlier report with the same boot id.

        A single process never reports a shorter log in a later message.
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
        """Return proof of a clone if two of the peer's processes ran at once, or of a rollback if its log went back."""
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
