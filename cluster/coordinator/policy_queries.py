"""Relays an approver's query for a node's policy, and the node's encrypted answer."""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.policies import PolicyAnswer, PolicyQuery, PolicyQueryRelay
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.roster.roster import Roster


class PolicyQueryForwarder(Part):
    """Passes on one answer for each query, so that a hostile node cannot flood an approver."""

    kinds = frozenset({Kind.POLICY_QUERY, Kind.POLICY_ANSWER})

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._roster = roster
        self._presence = presence
        self._awaited: dict[tuple[bytes, bytes], bytes] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Relay a query or an answer unchanged. The recipient verifies its signature."""
        header = message.header
        match message.body:
            case PolicyQuery(node=node) if self._can_answer(node, turn.now.monotonic_ms):
                self._awaited[header.sender, node] = header.request_id
                turn.send_about(header, Kind.POLICY_QUERY_RELAY, node, PolicyQueryRelay(node, message.signed))
            case PolicyQuery(node=node):
                turn.reply(message, Kind.POLICY_QUERY_RELAY, PolicyQueryRelay(node, None))
            case PolicyAnswer(person=person) if (
                self._awaited.get((person, header.sender)) == header.request_id
            ):
                del self._awaited[person, header.sender]
                relay = PolicyQueryRelay(header.sender, message.signed)
                turn.send_about(header, Kind.POLICY_QUERY_RELAY, person, relay)

    def _can_answer(self, node: bytes, now_ms: int) -> bool:
        return self._roster.node(node) is not None and self._presence.serves(node, now_ms)
