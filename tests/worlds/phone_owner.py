"""The phone's Python code without a browser, running in its own thread over real WebSockets."""

from __future__ import annotations

import asyncio
import os
import ssl
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from profiles.shipped import texts
from websockets.asyncio.client import connect
from websockets.exceptions import WebSocketException
from worlds.waiting import eventually

from cluster.errors import PeerError
from cluster.features.pairing.protocol.gateway import is_pinned
from cluster.features.pairing.protocol.set_ups import READY_NAMES
from cluster.features.phone.device.phone import Phone
from cluster.features.phone.gateway.app_key import certificate_pin
from cluster.protocol.machine.step import Now

READY = {name: texts(name).text for name in READY_NAMES}
OPTIONS = {"compression": None, "max_size": None, "close_timeout": 1}


@asynccontextmanager
async def dialled(where: str, path: str):
    """Open a WebSocket as the page does, or to a pinned address as the Android app does."""
    if not is_pinned(where):
        async with connect(f"ws://{where}{path}", **OPTIONS) as line:
            yield line
        return
    pin, _, address = where.partition(".")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    async with connect(f"wss://{address}{path}", ssl=tls, origin="https://localhost", **OPTIONS) as line:
        certificate = line.transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        if certificate_pin(certificate) != pin:
            raise OSError("the gateway has another key")
        yield line


class SocketWorld:
    """A substitute for the browser worker's services. `records` and `things` are its storage."""

    def __init__(self, records=(), things=None) -> None:
        self.records, self.things = list(records), dict(things or {})
        self.events: list[tuple[str, dict]] = []
        self.phone: Phone | None = None
        self.where = ""
        self.is_broken = False
        self.said: deque[bytes] = deque()
        self.line = None
        self.tasks: list[asyncio.Task] = []

    async def commit(self, records, things) -> None:
        if self.is_broken:
            raise OSError("the disk is full")
        self.records += records
        self.things |= things

    async def ask_table(self, where, message) -> bytes:
        try:
            async with dialled(where, "/table") as line:
                await line.send(message)
                return await asyncio.wait_for(line.recv(), 5)
        except (OSError, WebSocketException, TimeoutError):
            raise PeerError("nobody answers") from None

    async def call(self, where, path, message, *, greets) -> bytes:
        try:
            async with dialled(where, path) as line:
                if greets:
                    await line.send(self.phone.greet(await line.recv()))
                await line.send(message)
                return await asyncio.wait_for(line.recv(), 60)
        except (OSError, WebSocketException, TimeoutError):
            raise PeerError("nobody answers") from None

    def connect(self, where) -> None:
        self.where = where
        if not self.tasks:
            self.tasks = [asyncio.create_task(self._run()), asyncio.create_task(self._tick())]

    def send(self, message) -> None:
        self.said.append(message)

    def connect_other(self, where) -> None:
        """Only `SeatedPhone` has a second connection."""

    def send_other(self, message) -> None:
        pass

    def tell(self, event, facts) -> None:
        self.events.append((event, dict(facts)))

    def now(self) -> Now:
        return Now(time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000)

    def random(self, size) -> bytes:
        return os.urandom(size)

    async def pause(self, ms) -> None:
        await asyncio.sleep(ms / 1000)

    async def _run(self) -> None:
        while True:
            with suppress(OSError, WebSocketException, TimeoutError):
                async with dialled(self.where, "/letters") as self.line:
                    await self.line.send(self.phone.greet(await self.line.recv()))
                    speaking = asyncio.create_task(self._speak(self.line))
                    try:
                        async for message in self.line:
                            await self.phone.receive(message)
                    finally:
                        speaking.cancel()
            await asyncio.sleep(0.2)

    async def _speak(self, line) -> None:
        while True:
            while self.said:
                await line.send(self.said[0])
                self.said.popleft()
            await asyncio.sleep(0.01)

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(await self.phone.tick() / 1000)


class PhoneOwner:
    """Drives a phone as its owner would, and holds the passkey secret."""

    def __init__(self, world: SocketWorld | None = None, secret: bytes = b"f" * 32) -> None:
        self.secret = secret
        self.world = world or SocketWorld()
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()
        self.phone = Phone(self.world, self.world.records, self.world.things, READY)
        self.world.phone = self.phone

    def begin(self, act: Callable[[], Awaitable]):
        """Start `act` on the phone's event loop and return a future for its result."""

        async def run():
            return await act()

        return asyncio.run_coroutine_threadsafe(run(), self._loop)

    def does(self, act: Callable[[], Awaitable], seconds: float = 90):
        return self.begin(act).result(seconds)

    def asks(self, request: dict, *, proven: bool = False):
        return self.does(lambda: self.phone.ask(request, self.secret if proven else None))

    def until(self, ready: Callable[[], object]):
        return eventually(ready, pause_s=0.05)

    def closes(self) -> SocketWorld:
        """Stop the phone abruptly, as closing the page does, and return a new world with its stored data."""

        async def stop() -> None:
            for task in self.world.tasks:
                task.cancel()
            await asyncio.gather(*self.world.tasks, return_exceptions=True)

        self.does(stop)
        self._loop.call_soon_threadsafe(self._loop.stop)
        return SocketWorld(self.world.records, self.world.things)
