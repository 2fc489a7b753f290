"""How P2P messages are framed on a connection, and the unencrypted framing (v1). This does no I/O."""

from __future__ import annotations

from typing import Protocol

from btclib.exceptions import IncompleteMessageError
from btclib.p2p import Message

_HEADER_BYTES = 24


class Transport(Protocol):
    """The framing of one outbound connection.

    `answer` and `decode` remove what they use from `received`, return None if it is not enough, and raise
    ValueError if it is invalid.
    """

    is_encrypted: bool
    magic: bytes

    def greeting(self) -> bytes:
        """Return the bytes that open the connection."""

    def answer(self, received: bytearray) -> bytes | None:
        """Return the reply to the peer's greeting. Messages may be sent after it."""

    def encode(self, message: Message) -> bytes:
        """Return the bytes to send for a message."""

    def decode(self, received: bytearray) -> Message | None:
        """Return the next message. Its command is "" if it is to be ignored."""


class ClearTransport:
    """The v1 transport, which anybody on the path can read."""

    is_encrypted = False

    def __init__(self, magic: bytes) -> None:
        self.magic = magic
        self._needed = _HEADER_BYTES

    def greeting(self) -> bytes:
        """Return nothing, since this transport has no handshake."""
        return b""

    def answer(self, received: bytearray) -> bytes:
        """Return nothing, since this transport has no handshake."""
        return b""

    def encode(self, message: Message) -> bytes:
        """Return a message with its header."""
        return bytes(message.serialize())

    def decode(self, received: bytearray) -> Message | None:
        """Return the next message. An oversized length is refused from the header alone."""
        while len(received) >= self._needed:
            if not received.startswith(self.magic):
                raise ValueError("received a message for another network or protocol")
            try:
                message = Message.parse(bytes(received[: self._needed]))
            except IncompleteMessageError as error:
                self._needed += error.missing
                continue
            del received[: self._needed]
            self._needed = _HEADER_BYTES
            return message
        return None
