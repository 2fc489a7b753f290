"""Decides whether a node is behind: it may have missed a stop, so no wait ends and it signs nothing unasked.

After a start, a sleep or a lost connection, the node's `Hello` has a new request id. A coordinator repeats that id
in its own `Hello` once the node has read all that it holds (`cluster.coordinator.catch_up`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import NO_ID, Header, Kind
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.clocks import CutOffRecord
from cluster.signer.judge.timekeeper import CLOCK_EVERY_MS
from cluster.signer.peers.heartbeats import LINK_LOST_MS
from curve import tagged_hash

CONNECT_MS = 10_000
"""How long a coordinator has to answer before it counts as unreachable: one reconnection and one greeting."""

PATIENCE_MS = 10 * 60_000
"""How long a node stays behind while it is connected, so that no coordinator can stop a change for ever."""

STORE_CONNECTED_MS = 15_000
"""How often the time of connection is stored early in a run, since a phone may never run for `PATIENCE_MS`."""


@dataclass(slots=True)
class _Connection:
    since_ms: int
    heard_ms: int
    is_read: bool = False


class CatchUp:
    """Tracks whether a node has read all that its coordinators hold for it. Times are monotonic."""

    def __init__(self, boot_id: bytes, coordinators: Callable[[], Collection[bytes]]) -> None:
        """`coordinators` lists those that serve more than a rescue."""
        self._coordinators = coordinators
        self.is_offline = False
        """True on an air-gapped signer, whose bundle has all that the coordinator holds for it."""
        self._query_id = tagged_hash("assent/catch-up", boot_id)
        self._connections: dict[bytes, _Connection] = {}
        self._unasked: set[bytes] = set()
        self._lost: set[bytes] = set()
        """The coordinators that have not been heard since their connection was lost."""
        self._last: Now | None = None
        self._is_caught_up = False
        self._awake_ms = 0
        self._connected_ms = 0
        self._cut_off_ms = 0
        self._stored = CutOffRecord(0, 0, 0)

    def may_ripen(self, wait_ms: int | None = None) -> bool:
        """Return True if a wait whose time is over may end now.

        A node that reaches no coordinator waits for `wait_ms` once more, in running time, so that its owner can
        still name a rescue address. Pass None for what is of no use without a coordinator.
        """
        if self._is_caught_up or self.is_offline or wait_ms == 0:
            return True
        return wait_ms is not None and self.is_cut_off and not self.left_ms(wait_ms)

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators that have yet to say that this node has every stop, while it is behind."""
        if self.may_ripen():
            return []
        read = {key for key, link in self._connections.items() if link.is_read}
        return [key for key in self._coordinators() if key not in read]

    @property
    def is_cut_off(self) -> bool:
        """True if this node has tried to reach its coordinators, and reaches none."""
        return not self._connections and self._awake_ms >= CONNECT_MS and not self.is_offline

    def left_ms(self, wait_ms: int) -> int:
        """Return the running time until a wait of `wait_ms` may end without a coordinator."""
        return max(0, wait_ms - self._cut_off_ms)

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, CutOffRecord):
            self._stored = entry
            self._cut_off_ms = entry.running_ms
            self._connected_ms = entry.connected_ms

    def needs(self, entry: CutOffRecord) -> bool:
        """Return True for the latest record."""
        return entry == self._stored

    def take_over(self, previous: CatchUp) -> None:
        """Go on where the same process stood before a change of the roster."""
        self._connections = previous._connections
        self._last = previous._last
        self._is_caught_up = previous._is_caught_up
        self._awake_ms = previous._awake_ms
        self._connected_ms = previous._connected_ms
        self._cut_off_ms = previous._cut_off_ms

    def see_clock(self, now: Now) -> None:
        """Count the time since the last event, and notice a sleep or a lost connection. Call this before each event."""
        last, self._last = self._last or now, now
        ran_ms = max(0, now.monotonic_ms - last.monotonic_ms)
        self._awake_ms += ran_ms
        self._cut_off_ms += ran_ms
        # Only Linux reports a sleep. Elsewhere it shows as a jump of one of the clocks.
        if max(ran_ms + now.asleep_ms - last.asleep_ms, now.wall_ms - last.wall_ms) > LINK_LOST_MS:
            self._awake_ms = 0
            self._lose(list(self._connections))
        since_ms = now.monotonic_ms - LINK_LOST_MS
        if silent := [key for key, link in self._connections.items() if link.heard_ms < since_ms]:
            self._lose(silent)
        if self._connections and not self._is_caught_up:
            self._connected_ms += ran_ms

    def _lose(self, coordinators: list[bytes]) -> None:
        for coordinator in coordinators:
            del self._connections[coordinator]
        self._lost.update(coordinators)
        # An answer that was already on its way says nothing about the time since.
        self._query_id = tagged_hash("assent/catch-up", self._query_id)
        self._unasked.update(key for key, link in self._connections.items() if not link.is_read)
        self._is_caught_up &= any(link.is_read for link in self._connections.values())

    def query_for(self, coordinator: bytes) -> bytes:
        """Return the request id for the next `Hello` to a coordinator."""
        link = self._connections.get(coordinator)
        is_read = link is not None and link.is_read
        return NO_ID if is_read or coordinator not in self._coordinators() else self._query_id

    def ready_to_ask(self) -> list[bytes]:
        """Return the coordinators that are back after a lost connection, each once. They must be greeted now."""
        returned = sorted(self._unasked & self._connections.keys())
        self._unasked.clear()
        return returned

    def heard(self, header: Header, now_ms: int) -> None:
        """Note a coordinator's verified message."""
        link = self._connections.setdefault(header.sender, _Connection(now_ms, now_ms))
        link.heard_ms = now_ms
        if header.kind is Kind.HELLO:
            link.is_read |= header.request_id == self._query_id
        if header.sender in self._lost and not link.is_read:  # the next greeting may be seconds away
            self._unasked.add(header.sender)
        self._lost.discard(header.sender)
        if self._is_caught_up:
            self._cut_off_ms = 0

    def tick(self, turn: Turn) -> bool:
        """Store how long this node has been behind. Return True if it has just caught up."""
        if suspended := list(self._connections.keys() - self._coordinators()):
            self._lose(suspended)
        if self._is_caught_up:
            return False
        if self._is_record_due():
            turn.store(CutOffRecord(turn.now.wall_ms, self._cut_off_ms, self._connected_ms))
        if not self._connections or not (self._has_read_all(turn.now) or self._connected_ms >= PATIENCE_MS):
            return False
        for link in self._connections.values():
            link.is_read = True
        self._is_caught_up = True
        self._connected_ms = self._cut_off_ms = 0
        if self._stored.running_ms:
            turn.store(CutOffRecord(turn.now.wall_ms, 0, 0))
        return True

    def _is_record_due(self) -> bool:
        if self.is_cut_off:
            return self._cut_off_ms - self._stored.running_ms >= CLOCK_EVERY_MS
        unstored_ms = self._connected_ms - self._stored.connected_ms
        return self._awake_ms < PATIENCE_MS and unstored_ms >= STORE_CONNECTED_MS

    def _has_read_all(self, now: Now) -> bool:
        links = self._connections.values()
        # The first coordinator to answer may be the one that has missed a cancellation.
        has_waited = any(now.monotonic_ms - link.since_ms >= CONNECT_MS for link in links)
        has_all = all(coordinator in self._connections for coordinator in self._coordinators())
        return (has_all or has_waited) and all(link.is_read for link in links)
