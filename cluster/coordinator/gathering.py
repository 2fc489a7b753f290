"""Decides when a coordinator that has started or slept has received the stops that it missed.

Until then it tells no node that it has caught up, since it may lack a stop itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from cluster.coordinator.presence import Presence
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now
from cluster.protocol.roster.roster import Roster

GATHER_MS = 10_000
"""How long the nodes have to connect: one reconnection and one greeting."""

DELIVERY_MS = 30_000
"""How long after the start a connected member is waited for, so that none can keep the nodes behind."""

CONNECTED_MS = 6_000
"""A member counts as connected for this long after its last message, since a node greets every five seconds."""


class Gathering:
    """Waits for the members' stops after a start or a sleep. Times are monotonic."""

    def __init__(
        self,
        roster: Roster,
        presence: Presence,
        sync: BoardSync,
        members: MemberSync,
        is_usually_off: Callable[[bytes], bool],
    ) -> None:
        """`is_usually_off` returns True for a phone or an air-gapped signer, which is awaited only if it connects."""
        self._roster = roster
        self._presence = presence
        self._sync = sync
        self._members = members
        self._is_usually_off = is_usually_off
        self._began_ms = 0
        self._is_over = False

    def see_clock(self, now: Now) -> bool:
        """Begin to gather after a start, a sleep or a jump of the clock, and return True then. Call this first."""
        if not self._sync.see_clock(now):
            return False
        self._began_ms = now.monotonic_ms
        self._is_over = False
        return True

    def is_over(self, now_ms: int) -> bool:
        """Return True once the members have delivered, or have had the time for it."""
        if not self._is_over:
            self._is_over = not self._awaits_node(now_ms) and not self.is_receiving(now_ms)
        return self._is_over

    def is_receiving(self, now_ms: int) -> bool:
        """Return True while a connected member has yet to deliver its stops."""
        if self._is_over or now_ms >= self._began_ms + DELIVERY_MS:
            return False
        return not all(map(self._sync.has_delivered, self._connected(now_ms)))

    def _awaits_node(self, now_ms: int) -> bool:
        if now_ms >= self._began_ms + GATHER_MS:
            return False
        nodes = (node.identity for node in self._roster.nodes if not self._is_usually_off(node.identity))
        return not all(self._sync.has_delivered(node) and self._members.is_level(node) for node in nodes)

    def _connected(self, now_ms: int) -> Iterator[bytes]:
        for peer in self._sync.peers:
            if self._roster.role_of(peer) == "viewer":  # it signs no stop, and must not keep the nodes behind
                continue
            if self._presence.serves(peer, now_ms) and self._presence.silent_ms(peer, now_ms) < CONNECTED_MS:
                yield peer
