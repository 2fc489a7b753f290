"""A bounded queue of the messages that wait for one peer's connection or greeting."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from cluster.protocol.machine.step import Outgoing

HELD_MESSAGES = 64
HELD_BYTES = 8 * 1024 * 1024
HELD_MS = 20_000


class Held:
    """Drops expired messages, and the oldest one when it is full. Times are on the monotonic clock."""

    __slots__ = ("_messages", "_size")

    def __init__(self) -> None:
        self._messages: deque[tuple[int, Outgoing]] = deque()
        self._size = 0

    def __bool__(self) -> bool:
        return bool(self._messages)

    def add(self, message: Outgoing, now_ms: int) -> None:
        """Append a message."""
        self._messages.append((now_ms + HELD_MS, message))
        self._size += len(message.letter)
        while len(self._messages) > HELD_MESSAGES or self._size > HELD_BYTES or self._has_expired(now_ms):
            self._pop()

    def flush(self, send: Callable[[bytes, bytes, bytes], bool], now_ms: int) -> None:
        """Pass the messages in order to `send(addressee, message, signature)`, until it returns False."""
        while self._messages:
            until_ms, first = self._messages[0]
            if until_ms > now_ms and not send(first.addressee, first.letter, first.signature):
                return
            self._pop()

    def unexpired(self, now_ms: int) -> list[Outgoing]:
        """Return the messages in order."""
        return [message for until_ms, message in self._messages if until_ms > now_ms]

    def _has_expired(self, now_ms: int) -> bool:
        return bool(self._messages) and self._messages[0][0] <= now_ms

    def _pop(self) -> None:
        self._size -= len(self._messages.popleft()[1].letter)
