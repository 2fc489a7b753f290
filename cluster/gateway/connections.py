"""The phones that are on the line: between the door's thread, which speaks WebSocket, and the coordinator's loop.

Neither ever waits for the other. Each phone has a bounded queue both ways: who sends more is not read until there is
room, and a letter to one that does not read is refused here, as the ordinary line refuses it.
"""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from threading import Lock

from cluster.messages.types import SignedMessage
from cluster.transport import SIGNATURE_BYTES, Arrived
from cluster.transport.connector import RECEIVE_AT_ONCE

__all__ = ["PhoneConnection", "PhoneConnections"]

MOST_MESSAGES = 64
"""So many letters wait at most in each direction of one line."""

MOST_BYTES = 8 * 1024 * 1024
"""And so many bytes."""


class PhoneConnection:
    """One phone's connection: what came over it, and what is to leave."""

    __slots__ = (
        "arrived",
        "arrived_bytes",
        "has_messages",
        "has_room",
        "hang_up",
        "identity",
        "leaving",
        "leaving_bytes",
        "loop",
        "shown",
    )

    def __init__(self, identity: bytes, hang_up: Callable[[], None]) -> None:
        """`hang_up` ends it; to be called in the door's thread."""
        self.identity = identity
        self.hang_up = hang_up
        self.loop = asyncio.get_running_loop()
        self.arrived: deque[bytes] = deque()
        self.arrived_bytes = 0
        self.leaving: deque[bytes] = deque()
        self.leaving_bytes = 0
        self.has_messages, self.has_room = asyncio.Event(), asyncio.Event()
        self.has_room.set()
        self.shown: set[bytes] = set()

    @property
    def is_full(self) -> bool:
        """Whether no more is read until the coordinator has taken some of it."""
        return len(self.arrived) >= MOST_MESSAGES or self.arrived_bytes >= MOST_BYTES

    def tell(self, event: asyncio.Event) -> None:
        """Set one of its events from the coordinator's thread; harmless when the door has closed."""
        with suppress(RuntimeError):
            self.loop.call_soon_threadsafe(event.set)


class PhoneConnections:
    """All phones on the line, one connection each: the driver's side is that of `cluster.transport.Links`."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._of: dict[bytes, PhoneConnection] = {}
        self._reader, self._writer = socket.socketpair()
        self._reader.setblocking(False)
        self._writer.setblocking(False)

    # The coordinator's side.

    def pollables(self) -> tuple[int, ...]:
        """What to poll for reading."""
        return (self._reader.fileno(),)

    def receive(self) -> list[Arrived]:
        """What has come, without waiting; of each phone its share, so that none keeps the others back."""
        with suppress(BlockingIOError):
            self._reader.recv(MOST_MESSAGES)
        taken = []
        with self._lock:
            share = max(1, RECEIVE_AT_ONCE // max(1, len(self._of)))
            for line in self._of.values():
                was_full = line.is_full
                for _ in range(min(share, len(line.arrived))):
                    data = line.arrived.popleft()
                    line.arrived_bytes -= len(data)
                    taken.append(Arrived(line.identity, data[SIGNATURE_BYTES:], data[:SIGNATURE_BYTES]))
                if was_full:
                    line.tell(line.has_room)
            if any(line.arrived for line in self._of.values()):
                self._wake()
        return taken

    def send(self, addressee: bytes, message: bytes, signature: bytes) -> bool:
        """Hand over without waiting; False if that phone is not on the line, or does not read."""
        size = len(message) + SIGNATURE_BYTES
        with self._lock:
            line = self._of.get(addressee)
            if line is None or len(line.leaving) >= MOST_MESSAGES or line.leaving_bytes + size > MOST_BYTES:
                return False
            line.leaving.append(signature + message)
            line.leaving_bytes += size
        line.tell(line.has_messages)
        return True

    def show(self, phone: bytes, messages: Sequence[SignedMessage]) -> None:
        """Send those of these that its connection has not had; a few at a time, to leave room for its own letters."""
        line = self._of.get(phone)
        if line is None:
            return
        line.shown &= {one.signature for one in messages}
        for one in messages:
            is_due = one.signature not in line.shown and len(line.leaving) < MOST_MESSAGES // 4
            if is_due and self.send(phone, one.letter, one.signature):
                line.shown.add(one.signature)

    def present(self) -> frozenset[bytes]:
        """The phones (identity keys) that are on the line."""
        with self._lock:
            return frozenset(self._of)

    def close(self) -> None:
        """Once the door's thread has ended."""
        self._reader.close()
        self._writer.close()

    # The door's side.

    def begin(self, line: PhoneConnection) -> None:
        """A phone has shown who it is. Its newest connection wins: an older one may be dead without a word."""
        with self._lock:
            older = self._of.get(line.identity)
            self._of[line.identity] = line
        if older is not None:
            older.hang_up()

    def end(self, line: PhoneConnection) -> None:
        """Its connection has ended."""
        with self._lock:
            if self._of.get(line.identity) is line:
                del self._of[line.identity]

    async def bring(self, line: PhoneConnection, data: bytes) -> None:
        """A signature and a letter have come: hand them on, once there is room."""
        await line.has_room.wait()
        with self._lock:
            line.arrived.append(data)
            line.arrived_bytes += len(data)
            if line.is_full:
                line.has_room.clear()
            self._wake()

    async def next_of(self, line: PhoneConnection) -> bytes:
        """What is to leave next, once there is anything."""
        while True:
            with self._lock:
                if line.leaving:
                    data = line.leaving.popleft()
                    line.leaving_bytes -= len(data)
                    return data
                line.has_messages.clear()
            await line.has_messages.wait()

    def _wake(self) -> None:
        with suppress(BlockingIOError):  # it is awake already
            self._writer.send(b"!")
