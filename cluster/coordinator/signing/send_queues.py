"""Queues the messages that a node must answer, and sends them as that node's windows allow.

Each node has one queue and one window for each `Traffic`, so no kind of work waits behind another. Within a queue the
parties take turns, so no client's requests wait behind another's.

A connection delivers in order, so without these a freeze would wait behind everything that was sent before it. A
client can call any request a rescue. That gains it no approval, and only a share of the urgent window.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable
from enum import Enum, auto

from cluster.protocol.machine.pacing import FIRST_PAUSE_MS
from cluster.protocol.machine.turn import Turn
from cluster.protocol.machine.window import LONGEST_TIMEOUT_MS, Window

PLACES = 16
"""How many messages of one queue may be unanswered."""

NEWEST_EVERY = 4
"""One of this many turns of a party goes to its newest message, which may be a cancellation behind a burst."""

Send = Callable[[Turn], int]
"""Sends a queued message and returns its size, or returns 0 if it is no longer needed."""


class Traffic(Enum):
    """The queues to one node, in the order in which they are served."""

    URGENT = auto()
    NEW = auto()
    BACKLOG = auto()


class _Queue:
    def __init__(self, traffic: Traffic) -> None:
        self.window = Window(PLACES, FIRST_PAUSE_MS if traffic is Traffic.URGENT else LONGEST_TIMEOUT_MS)
        self.by_party: dict[bytes, dict[Hashable, Send]] = {}
        self._turns = Counter[bytes]()

    def send(self, turn: Turn) -> None:
        now_ms = turn.now.monotonic_ms
        while self.by_party and self.window.has_room(now_ms):
            party = next(iter(self.by_party))
            waiting = self.by_party.pop(party)
            self._turns[party] += 1
            key = next(iter(waiting) if self._turns[party] % NEWEST_EVERY else reversed(waiting))
            send = waiting.pop(key)
            if waiting:
                self.by_party[party] = waiting
            if size := send(turn):
                self.window.sent(key, size, now_ms)


class SendQueues:
    """The queues of all nodes for one kind of message."""

    def __init__(self) -> None:
        self._by_node: dict[bytes, dict[Traffic, _Queue]] = {}

    def add(self, node: bytes, traffic: Traffic, party: bytes, key: Hashable, send: Send, turn: Turn) -> None:
        """Send a message for `party` now or when its turn comes, unless it is queued or on its way already."""
        queues = self._queues(node)
        for other, queue in queues.items():
            if traffic is Traffic.URGENT and other is not traffic:
                continue  # a rescue is first proposed unread, and that window may wait far longer
            is_queued = other.value <= traffic.value and key in queue.by_party.get(party, ())
            if is_queued or queue.window.awaits(key, turn.now.monotonic_ms):
                return
        queues[traffic].by_party.setdefault(party, {})[key] = send
        queues[traffic].send(turn)

    def is_free(self, node: bytes, traffic: Traffic, now_ms: int) -> bool:
        """Return True if `add` would send a new message at once."""
        queue = self._queues(node)[traffic]
        return not queue.by_party and queue.window.has_room(now_ms)

    def answered(self, node: bytes, key: Hashable, now_ms: int) -> None:
        """Note a node's answer. The next `tick` uses the place that it frees."""
        for queue in self._by_node.get(node, {}).values():
            queue.window.answered(key, now_ms)

    def restarted(self, node: bytes) -> None:
        """Stop waiting for the answers of a node that has restarted."""
        for queue in self._by_node.get(node, {}).values():
            queue.window.clear()

    def tick(self, turn: Turn) -> list[int]:
        """Send what the windows allow, and return the times at which the full ones time out."""
        busy = [queue for queues in self._by_node.values() for queue in queues.values() if queue.by_party]
        for queue in busy:
            queue.send(turn)
        return [queue.window.due_ms for queue in busy if queue.by_party]

    def _queues(self, node: bytes) -> dict[Traffic, _Queue]:
        if node not in self._by_node:
            self._by_node[node] = {traffic: _Queue(traffic) for traffic in Traffic}
        return self._by_node[node]
