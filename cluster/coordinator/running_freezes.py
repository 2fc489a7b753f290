"""Passes the freezes that nodes have stored on to the nodes that may lack them. Nothing is put on disk."""

from __future__ import annotations

from itertools import chain, zip_longest

from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import MAX_PASSED, RunningFreezes
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.requests.passed_freezes import PassedFreeze, verified_freezes
from cluster.protocol.roster.roster import Roster

REPEAT_MS = 60_000
"""How often each node gets the freezes again, in case a message was lost."""


class FreezeKeeper:
    """Keeps each node's latest list apart, so that no node can displace what another has reported."""

    def __init__(self, roster: Roster, members: MemberSync) -> None:
        self._roster, self._members = roster, members
        self._lists: dict[bytes, tuple[RunningFreezes, list[PassedFreeze]]] = {}
        self._sent_ms: dict[bytes, int] = {}
        self._sent: tuple[SignedMessage, ...] = ()
        self._checked_ms: dict[bytes, int] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Keep a node's list in place of its earlier one. Signatures are verified once a second at most."""
        node, body, now_ms = message.header.sender, message.body, turn.now.monotonic_ms
        assert isinstance(body, RunningFreezes)
        is_same = node in self._lists and self._lists[node][0] == body
        if not is_same and now_ms - self._checked_ms.get(node, now_ms - 1_000) >= 1_000:
            self._checked_ms[node] = now_ms
            self._lists[node] = body, verified_freezes(body.freezes, self._roster)

    def greeted(self, node: bytes) -> None:
        """Note that a node has returned or started, perhaps without its records."""
        self._sent_ms.pop(node, None)

    def has_backlog(self, node: bytes) -> bool:
        """Return True if a node has not been sent the freezes since it started or returned."""
        return bool(self._sent) and node not in self._sent_ms

    def running(self, wall_ms: int) -> tuple[SignedMessage, ...]:
        """Return the freezes that may still run, taking one of each node's in turn."""
        lists = ([one.signed for one in kept if one.left_ms(wall_ms)] for _, kept in self._lists.values())
        return tuple(dict.fromkeys(filter(None, chain.from_iterable(zip_longest(*lists)))))[:MAX_PASSED]

    def tick(self, turn: Turn) -> None:
        """Send the freezes to each node that has greeted, when they change, when it starts, and now and then."""
        running, now_ms = self.running(turn.now.wall_ms), turn.now.monotonic_ms
        if running != self._sent:
            self._sent, self._sent_ms = running, {}
        # A leaving node no longer signs payments, but a freeze also keeps it from dealing its share.
        for node in (*self._roster.nodes, *self._roster.leaving) if running else ():
            sent_ms = self._sent_ms.get(node.identity)
            if sent_ms is None or now_ms - sent_ms >= REPEAT_MS:
                self.send_to(node.identity, turn)

    def send_to(self, node: bytes, turn: Turn) -> None:
        """Send a node that has greeted the freezes of the last tick, if there are any."""
        if self._members.has_greeted(node):
            self.send_list(node, turn)

    def send_list(self, node: bytes, turn: Turn) -> None:
        """Send them to any node, even of another release."""
        if self._sent:
            self._sent_ms[node] = turn.now.monotonic_ms
            turn.send(Kind.RUNNING_FREEZES, node, RunningFreezes(self._sent))
