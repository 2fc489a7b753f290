"""Tells a node that was away when it has confirmed every stop that this coordinator holds for it.

The node asks by the request id of its `Hello`, and is behind until a `Hello` repeats that id
(`cluster.signer.peers.catch_up`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from cluster.coordinator.gathering import Gathering
from cluster.coordinator.presence import Presence
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.hello import RESTART_EVERY_MS
from cluster.protocol.messages.kinds import NO_ID, Header

_LOOK_MS = 250


@dataclass(slots=True)
class _Query:
    id: bytes
    mark: int | None = None
    """The stops to confirm, or None until work on the query begins. Later ones do not count, or a flood would."""


class CatchUpHandler:
    """The nodes' open queries, in memory only."""

    def __init__(
        self,
        presence: Presence,
        gathering: Gathering,
        sync: BoardSync,
        backlogs: Sequence[Callable[[bytes], bool]],
        resend: Callable[[bytes, Turn], None],
    ) -> None:
        """Each of `backlogs` returns True while a node lacks something. `resend` repeats what has no retries."""
        self._presence = presence
        self._gathering = gathering
        self._sync = sync
        self._backlogs = backlogs
        self._resend = resend
        self._queries: dict[bytes, _Query] = {}
        self._resent_ms: dict[bytes, int] = {}

    def see_clock(self, now: Now) -> None:
        """Notice a start or a sleep. Call this before each event."""
        if self._gathering.see_clock(now):
            self._queries.clear()

    def greeted(self, hello: Header, turn: Turn) -> bytes:
        """Take a node's `Hello`, and return the request id for the reply."""
        node = hello.sender
        query = self._queries.pop(node, None)
        if hello.request_id == NO_ID:
            return NO_ID
        if query is None or query.id != hello.request_id:
            query = _Query(hello.request_id)
        if self._has_read_all(node, query, turn):
            return query.id
        self._queries[node] = query
        return NO_ID

    def greeted_by_leaving(self, hello: Header, members: MemberSync, now_ms: int) -> bytes:
        """Return the request id for the reply to a removed node, which gets only links, statements and freezes.

        It may have to sign a later change before it deals. If it is behind, it asks again with its next greeting.
        """
        has_read_all = self._gathering.is_over(now_ms) and not members.has_backlog(hello.sender)
        return hello.request_id if has_read_all else NO_ID

    def answers(self, turn: Turn) -> Iterator[tuple[bytes, bytes]]:
        """Yield each node that has caught up since its last `Hello`, with the id of its query."""
        for node, query in list(self._queries.items()):
            if not self._presence.serves(node, turn.now.monotonic_ms):
                del self._queries[node]
            elif self._has_read_all(node, query, turn):
                yield node, self._queries.pop(node).id

    def due_ms(self, now_ms: int) -> int | None:
        """Return when to call `answers` again even if no message comes, or None."""
        return now_ms + _LOOK_MS if any(query.mark is None for query in self._queries.values()) else None

    def _has_read_all(self, node: bytes, query: _Query, turn: Turn) -> bool:
        now_ms = turn.now.monotonic_ms
        if not self._gathering.is_over(now_ms):
            return False
        if query.mark is None:
            if node in self._resent_ms and now_ms - self._resent_ms[node] < RESTART_EVERY_MS:
                return False
            self._resent_ms[node] = now_ms
            self._resend(node, turn)
            query.mark = self._sync.mark()
        lacks_stops = self._sync.lacks_stops(node, before=query.mark)
        return not lacks_stops and not any(lacks(node) for lacks in self._backlogs)
