"""Tracks which coordinators have greeted a device since they started, and resends what one dropped before."""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from cluster.protocol.machine.release_gate import ReleaseGate
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.hello import GREET_BACK
from cluster.protocol.messages.kinds import Body, Header, Kind

RESEND_WITHIN_MS = 20_000
"""How long a message may be resent. That is as long as it would wait for a connection."""

_MOST_KEPT = 32


class Greetings:
    """The boot id of each coordinator's latest `Hello`, forgotten when that coordinator restarts."""

    def __init__(self, gate: ReleaseGate) -> None:
        self._gate = gate
        self._boot_ids: dict[bytes, bytes] = {}

    def heard(self, header: Header) -> bool:
        """Note the header of a coordinator's verified message. Return True if it lacks this device's greeting."""
        if header.kind is Kind.HELLO:
            self._boot_ids[header.sender] = header.boot_id
            return header.request_id == GREET_BACK
        if self._boot_ids.get(header.sender, header.boot_id) == header.boot_id:
            return False
        del self._boot_ids[header.sender]
        return True

    def is_refused(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted with another release."""
        return coordinator in self._gate.refused

    def boot_ids(self) -> dict[bytes, bytes]:
        """Return the boot id of each coordinator that has greeted with this release."""
        return {key: boot_id for key, boot_id in self._boot_ids.items() if not self.is_refused(key)}

    def has_greeted(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted with this release since it started."""
        return coordinator in self._boot_ids and not self.is_refused(coordinator)


class _Sent(NamedTuple):
    topic: Topic
    kind: Kind
    coordinator: bytes
    body: Body
    until_ms: int


class SentOnce:
    """The latest unanswered messages that no timer repeats. Each must be safe to repeat, and is resent at most once."""

    def __init__(self) -> None:
        self._unanswered: deque[_Sent] = deque(maxlen=_MOST_KEPT)

    def send(self, topic: Topic, kind: Kind, coordinator: bytes, body: Body, turn: Turn) -> None:
        """Send a message, and keep it."""
        turn.send_about(topic, kind, coordinator, body)
        until_ms = turn.now.wall_ms + RESEND_WITHIN_MS
        self._unanswered.append(_Sent(topic, kind, coordinator, body, until_ms))

    def heard(self, header: Header, turn: Turn) -> None:
        """Note a coordinator's verified message. If it asks for a greeting, the caller sends that first."""
        was_dropped = header.kind is Kind.HELLO and header.request_id == GREET_BACK
        for sent in [sent for sent in self._unanswered if sent.coordinator == header.sender]:
            is_recent = turn.now.wall_ms <= sent.until_ms
            if was_dropped and is_recent:
                turn.send_about(sent.topic, sent.kind, sent.coordinator, sent.body)
            if was_dropped or not is_recent or sent.topic.request_id == header.request_id:
                self._unanswered.remove(sent)
