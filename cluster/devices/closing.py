"""Delivers a client's `CloseRequest` messages to every coordinator."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.closing import CloseReceipt, CloseRequest
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind

AT_ONCE = 32
"""The most unanswered messages to one coordinator, which keeps a long list within its rate limit."""


class Closing:
    """The delivery of the `CloseRequest` messages for some requests of one wallet."""

    def __init__(self, wallet_id: bytes, request_ids: Sequence[bytes], coordinators: Iterable[bytes]) -> None:
        self._wallet_id = wallet_id
        self._unconfirmed = {coordinator: dict.fromkeys(request_ids) for coordinator in coordinators}
        self._sent: set[tuple[bytes, bytes]] = set()

    @property
    def is_acknowledged(self) -> bool:
        """True once one coordinator has acknowledged every request."""
        return not all(self._unconfirmed.values())

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators that have yet to acknowledge a request and are not known to run an older release."""
        return [coordinator for coordinator, request_ids in self._unconfirmed.items() if request_ids]

    def send(self, coordinator: bytes, turn: Turn, *, again: bool) -> None:
        """Send a coordinator the next messages. With `again`, repeat the unanswered ones too."""
        for request_id in islice(self._unconfirmed[coordinator], AT_ONCE):
            if again or (coordinator, request_id) not in self._sent:
                self._sent.add((coordinator, request_id))
                turn.send_about(
                    Topic(self._wallet_id, request_id), Kind.CLOSE_REQUEST, coordinator, CloseRequest()
                )

    def skip(self, coordinator: bytes) -> None:
        """Stop waiting for a coordinator whose release is too old."""
        del self._unconfirmed[coordinator]

    def receive(self, message: Message) -> None:
        """Note a coordinator's receipt, and ignore any other message."""
        if isinstance(message.body, CloseReceipt):
            self._unconfirmed.get(message.header.sender, {}).pop(message.header.request_id, None)
