"""Keeps the signed ends of policy changes, for the nodes that were closed or air-gapped when they were relayed."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.policies import MAX_ANNOUNCED, PolicyEnded
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import ChangeAnnounced

_DAY_MS = 24 * 3_600_000

OUTCOME_KEPT_MS = 90 * _DAY_MS
"""How long the end of a change is kept."""


class Outcomes:
    """The last `MAX_ANNOUNCED` ends of each node's changes. No more than that are stored in a day."""

    def __init__(self) -> None:
        self._kept: dict[bytes, dict[bytes, tuple[int, Message]]] = {}

    def add(self, message: Message, at_ms: int) -> None:
        """Add an end from a new or replayed record."""
        assert isinstance(message.body, PolicyEnded)
        kept = self._kept.setdefault(message.header.sender, {})
        kept[message.body.change_id] = at_ms, message
        if len(kept) > MAX_ANNOUNCED:
            del kept[next(iter(kept))]

    def store(self, message: Message, turn: Turn) -> None:
        """Store an end, unless it is known or its node has reached the daily limit."""
        assert isinstance(message.body, PolicyEnded)
        kept, wall_ms = self._kept.get(message.header.sender, {}), turn.now.wall_ms
        today = sum(at_ms > wall_ms - _DAY_MS for at_ms, _ in kept.values())
        if message.body.change_id not in kept and today < MAX_ANNOUNCED:
            turn.store(ChangeAnnounced(wall_ms, message.signed), message.header.wallet_id)

    def find(self, node: bytes, change_id: bytes) -> Message | None:
        """Return the end of a node's change, or None."""
        return self._kept.get(node, {}).get(change_id, (0, None))[1]

    def given_up(self, node: bytes) -> Iterator[tuple[bytes, Message]]:
        """Yield the id and the end of each change that a node has ended without activating it."""
        for change_id, (_, message) in self._kept.get(node, {}).items():
            assert isinstance(message.body, PolicyEnded)
            if message.body.code != ChangeState.IN_FORCE:
                yield change_id, message

    def since(self, node: bytes, wall_ms: int) -> Iterator[Message]:
        """Yield the ends that a node has reported since a date."""
        return (message for at_ms, message in self._kept.get(node, {}).values() if at_ms >= wall_ms)
