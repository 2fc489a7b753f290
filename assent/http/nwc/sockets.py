"""A WebSocket with bounds on its messages, its rate, its silence and what waits to be read.

uvicorn's has no bound on empty fragments, nor on the pongs that a peer leaves unread.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from msgspec import json
from websockets.frames import DATA_OPCODES, Frame
from websockets.protocol import OPEN
from websockets.server import ServerProtocol

from assent.http.nwc.nostr import Filter

__all__ = ["Pace", "Socket"]

_MESSAGE_BYTES, _UNREAD_BYTES, _READ_BYTES = 2**16, 2**20, 2**12
_STEPS_PER_SECOND = 400
"""Each frame and each read is a step."""

_PING_S, _BURST_S = 30.0, 2.0
_SILENT = logging.Logger("assent.nwc", logging.CRITICAL + 1)


class Pace:
    """Limits a rate by delay, because an app could take a refusal for a failed payment."""

    def __init__(self, per_second: int) -> None:
        self._step_s, self._next_s = 1 / per_second, 0.0

    async def wait(self) -> None:
        """Wait for the next turn. Other tasks always run first."""
        now_s = asyncio.get_running_loop().time()
        self._next_s = max(self._next_s, now_s - _BURST_S) + self._step_s
        await asyncio.sleep(self._next_s - now_s)


class Socket:
    """One socket at the relay. `knows_key` says that it has shown more than the relay's URL."""

    def __init__(self, reader: asyncio.StreamReader, transport: asyncio.Transport) -> None:
        self._reader, self.transport, self.knows_key = reader, transport, False
        self._protocol = ServerProtocol(max_size=_MESSAGE_BYTES, logger=_SILENT)
        self.subscriptions: dict[str, list[Filter]] = {}

    async def serve(self, take: Callable[[bytes], Awaitable[None]]) -> None:
        """Answer the handshake, and pass each message to `take` until the socket ends."""
        message, pace = b"", Pace(_STEPS_PER_SECOND)
        while not self._protocol.close_expected() and (data := await self._read()):
            self._protocol.receive_data(data)
            for event in self._protocol.events_received():
                await pace.wait()
                if self.transport.is_closing():
                    return
                if not isinstance(event, Frame):
                    self._protocol.send_response(self._protocol.accept(event))  # type: ignore[arg-type]
                elif event.opcode in DATA_OPCODES:
                    message += event.data
                    if event.fin:
                        await take(message)
                        message = b""
            self._flush()
            await pace.wait()

    def send(self, *message: object) -> None:
        """Send a JSON array without waiting. Drop a peer that has left too much unread."""
        if self._protocol.state is OPEN:
            self._protocol.send_text(json.encode(message))
            self._flush()

    async def _read(self, *, may_ping: bool = True) -> bytes:
        try:
            async with asyncio.timeout(_PING_S):
                return await self._reader.read(_READ_BYTES)
        except OSError:  # also the timeout
            if not may_ping or self._protocol.state is not OPEN:
                return b""
        self._protocol.send_ping(b"")
        self._flush()
        return await self._read(may_ping=False)

    def _flush(self) -> None:
        if (data := b"".join(self._protocol.data_to_send())) and not self.transport.is_closing():
            self.transport.write(data)
            if self.transport.get_write_buffer_size() > _UNREAD_BYTES:
                self.transport.abort()
