"""A client's request about a channel wallet. The payloads are opaque here, so that no channel code is loaded."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.types import MESSAGE_LIFE_MS


@dataclass(eq=False, slots=True)
class HostCall:
    """One request that is safe to repeat, and the unverified reply of each of the `coordinators`.

    Without a `payload`, it only finds out which of them greet. `refused` has those of another release.
    """

    topic: Topic
    session_id: bytes
    coordinators: tuple[bytes, ...]
    payload: bytes = b""
    life_ms: int = MESSAGE_LIFE_MS
    kind: Kind = Kind.CHANNEL_REQUEST
    replies: dict[bytes, bytes] = field(default_factory=dict)
    refused: set[bytes] = field(default_factory=set)
    _sent: set[bytes] = field(default_factory=set)

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators that have not answered, and are not known to run another release."""
        return [key for key in self.coordinators if key not in self.replies and key not in self.refused]

    def skip(self, coordinator: bytes) -> None:
        """Stop waiting for a coordinator of another release."""
        self.refused.add(coordinator)

    def send(self, coordinator: bytes, turn: Turn, *, again: bool) -> None:
        """Send the request to a coordinator that has greeted. With `again`, also a second time."""
        if not self.payload:
            self.replies[coordinator] = b""
        elif again or coordinator not in self._sent:
            self._sent.add(coordinator)
            turn.send_about(
                self.topic,
                self.kind,
                coordinator,
                ChannelPayload(self.payload),
                session_id=self.session_id,
                life_ms=self.life_ms,
            )

    def receive(self, message: Message) -> None:
        """Note a reply to this request, and ignore any other message."""
        header = message.header
        is_reply = header.session_id == self.session_id and header.sender in self._sent
        if is_reply and isinstance(message.body, ChannelPayload):
            self.replies[header.sender] = message.body.payload

    def end(self) -> None:
        """Stop repeating the request."""
        self.coordinators = ()
