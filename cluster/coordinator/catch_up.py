"""Tells a node that was away when it has read every cancellation that this coordinator holds for it.

The node asks by the request id of its `Hello` or `CatchUpQuery`, and ends no cooldown or delay until a `Hello`
repeats that id (`cluster.signer.peers.catch_up`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from cluster.coordinator.presence import SILENT_AFTER_MS, Presence
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.hello import RESTART_EVERY_MS
from cluster.protocol.messages.kinds import NO_ID, Header

GATHER_MS = 10_000
"""How long after its own start or sleep a coordinator answers nobody, while the nodes bring what it has missed."""


class CatchUpHandler:
    """The nodes' open queries, in memory only."""

    def __init__(
        self,
        presence: Presence,
        backlogs: Sequence[Callable[[bytes], bool]],
        resend: Callable[[bytes, Turn], None],
    ) -> None:
        """Each of `backlogs` returns True while a node lacks something. `resend` repeats what has no retries."""
        self._presence = presence
        self._backlogs = backlogs
        self._resend = resend
        self._queries: dict[bytes, bytes] = {}
        self._resent_ms: dict[bytes, int] = {}
        self._last: Now | None = None
        self._ready_ms = 0

    def see_clock(self, now: Now) -> None:
        """Notice a start or a sleep. Call this before each event."""
        last, self._last = self._last, now
        if last is None or _slept_ms(last, now) > SILENT_AFTER_MS:
            self._ready_ms = now.monotonic_ms + GATHER_MS

    def greeted(self, hello: Header, turn: Turn) -> bytes:
        """Take a node's `Hello` or `CatchUpQuery`, and return the request id for the reply."""
        node, now_ms = hello.sender, turn.now.monotonic_ms
        self._queries.pop(node, None)
        if hello.request_id == NO_ID or now_ms < self._ready_ms:
            return NO_ID
        if node in self._resent_ms and now_ms - self._resent_ms[node] < RESTART_EVERY_MS:
            return NO_ID  # it asks again with its next greeting
        self._resent_ms[node] = now_ms
        self._resend(node, turn)
        if self._has_read_all(node, now_ms):
            return hello.request_id
        self._queries[node] = hello.request_id
        return NO_ID

    def greeted_by_leaving(self, hello: Header, members: MemberSync, now_ms: int) -> bytes:
        """Return the request id for the reply to a removed node, which gets only links, statements and freezes.

        It may have to sign a later change before it deals. If it is behind, it asks again with its next greeting.
        """
        has_read_all = now_ms >= self._ready_ms and not members.has_backlog(hello.sender)
        return hello.request_id if has_read_all else NO_ID

    def answers(self, now_ms: int) -> Iterator[tuple[bytes, bytes]]:
        """Yield each node that has caught up since its last `Hello`, with the id of its query."""
        for node in list(self._queries):
            if self._presence.serves(node, now_ms) and self._has_read_all(node, now_ms):
                yield node, self._queries.pop(node)

    def _has_read_all(self, node: bytes, now_ms: int) -> bool:
        return now_ms >= self._ready_ms and not any(lacks(node) for lacks in self._backlogs)


def _slept_ms(last: Now, now: Now) -> int:
    ran_ms = now.monotonic_ms - last.monotonic_ms
    return max(now.asleep_ms - last.asleep_ms, now.wall_ms - last.wall_ms - ran_ms)
