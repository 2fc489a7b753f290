"""Delivers a client's `CloseRequest` messages to every coordinator."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from heapq import nsmallest

from cluster.protocol.machine.pacing import FIRST_PAUSE_MS
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.machine.window import Window
from cluster.protocol.messages.closing import CloseReceipt, CloseRequest
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind

AT_ONCE = 32
"""The most unanswered messages to one coordinator, of all closings together. This keeps within its rate limit."""


class Closing:
    """The delivery of the `CloseRequest` messages for some requests of one wallet."""

    def __init__(self, wallet_id: bytes, request_ids: Sequence[bytes], coordinators: Iterable[bytes]) -> None:
        self._wallet_id = wallet_id
        self._unconfirmed = {coordinator: dict.fromkeys(request_ids, 0) for coordinator in coordinators}
        """When each request is to be sent to each coordinator, on the monotonic clock. It is 0 at first."""

    @property
    def is_acknowledged(self) -> bool:
        """True once one coordinator has acknowledged every request."""
        return not all(self._unconfirmed.values())

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators that have yet to acknowledge a request, also one that runs another release."""
        return [coordinator for coordinator, request_ids in self._unconfirmed.items() if request_ids]

    def due(self, coordinator: bytes, now_ms: int) -> dict[bytes, int]:
        """Return the ids of the requests to send to a coordinator, each with the time since which it is due."""
        unconfirmed = self._unconfirmed.get(coordinator, {})
        return {request_id: due_ms for request_id, due_ms in unconfirmed.items() if due_ms <= now_ms}

    def send(self, request_id: bytes, coordinator: bytes, window: Window, turn: Turn) -> None:
        """Send one message. Its pause does not grow, because a withdrawn payment can be signed until it arrives."""
        now_ms = turn.now.monotonic_ms
        sent = turn.send_about(
            Topic(self._wallet_id, request_id), Kind.CLOSE_REQUEST, coordinator, CloseRequest()
        )
        window.sent(request_id, len(sent.letter), now_ms)
        self._unconfirmed[coordinator][request_id] = now_ms + FIRST_PAUSE_MS

    def receive(self, message: Message) -> None:
        """Note a coordinator's receipt, and ignore any other message."""
        if isinstance(message.body, CloseReceipt):
            self._unconfirmed.get(message.header.sender, {}).pop(message.header.request_id, None)


class ClosingWindows:
    """Sends all closings of a client through one window for each coordinator."""

    def __init__(self) -> None:
        self._windows: dict[bytes, Window] = {}

    def send(self, closings: Sequence[Closing], coordinator: bytes, turn: Turn) -> None:
        """Send the messages that were never sent, the newest closing's first, and then those sent longest ago."""
        now_ms = turn.now.monotonic_ms
        window = self._windows.setdefault(coordinator, Window(AT_ONCE, longest_ms=FIRST_PAUSE_MS))
        if not window.has_room(now_ms):
            return
        due = {
            (closing, request_id): due_ms
            for closing in reversed(closings)
            for request_id, due_ms in closing.due(coordinator, now_ms).items()
            if not window.awaits(request_id, now_ms)
        }
        for closing, request_id in nsmallest(AT_ONCE, due, due.__getitem__):
            if window.has_room(now_ms):
                closing.send(request_id, coordinator, window, turn)

    def receive(self, message: Message, now_ms: int) -> None:
        """Free the place that a receipt answers, and ignore any other message."""
        header = message.header
        if isinstance(message.body, CloseReceipt) and header.sender in self._windows:
            self._windows[header.sender].answered(header.request_id, now_ms)
