"""The server of the door: a thread that speaks HTTP and WebSocket to phones, and trusts none of them.

Strangers are few, say little and have little time. Nothing is unpacked, and nobody's message is larger than a letter.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
import threading
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from types import TracebackType
from typing import Self

from websockets.asyncio.server import ServerConnection, serve
from websockets.datastructures import Headers
from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request, Response
from websockets.protocol import State
from websockets.typing import Origin

from cluster.errors import ConfigError
from cluster.gateway.listener import Listener
from cluster.transport import MAX_LETTER_BYTES, SIGNATURE_BYTES

__all__ = ["MAX_MESSAGE_BYTES", "Answer", "Connection", "GatewayServer", "Talk", "Tls"]

MAX_MESSAGE_BYTES = MAX_LETTER_BYTES + SIGNATURE_BYTES
STRANGER_BYTES = 64 * 1024
"""The largest message of whom nobody knows yet."""

OPEN_S = 10.0
"""So long a stranger has for TLS and HTTP; with a page to fetch, `PAGE_S`."""

PAGE_S = 120.0

PING_S = 20.0
"""A phone that does not answer for so long is not on the line."""

MOST_GIVEN = 64 * 1024 * 1024
"""So many bytes of answers are on their way at once: each stays in memory until its browser has it."""

CLOSE_S = 2.0
LOOK_S = 60.0
"""How often the certificate's file is looked at."""


@dataclass(frozen=True, slots=True)
class Answer:
    """What a plain GET gets."""

    body: bytes
    headers: Mapping[str, str]


@dataclass(slots=True)
class Connection:
    """One WebSocket connection, as those who speak over it see it."""

    _socket: ServerConnection
    _listener: Listener

    async def receive(self, patience_s: float | None) -> bytes | str:
        """The next message; TimeoutError, or ConnectionClosed."""
        async with asyncio.timeout(patience_s):
            return await self._socket.recv()

    async def send(self, data: bytes, patience_s: float) -> None:
        """Send a message; TimeoutError when the other end does not read."""
        async with asyncio.timeout(patience_s):
            await self._socket.send(data)

    def know(self) -> None:
        """The caller has shown who they are: they stay, and may say as much as a letter holds."""
        self._listener.know(self._socket.transport.get_extra_info("socket").fileno())
        self._socket.protocol.max_message_size = MAX_MESSAGE_BYTES

    async def end(self, code: int, why: str) -> None:
        """Hang up, and say why."""
        await self._socket.close(code, why)

    def cut(self) -> None:
        """Hang up without a word: nobody reads there."""
        self._socket.transport.abort()


Talk = Callable[[Connection], Awaitable[None]]
"""Speaks over one connection until it ends."""


@dataclass(slots=True)
class Tls:
    """The certificate's two files; a renewed one is taken up while the door is open."""

    certificate: Path
    key: Path
    context: ssl.SSLContext = field(init=False)
    _read_at: tuple[int, int] = (0, 0)

    def __post_init__(self) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.minimum_version = ssl.TLSVersion.TLSv1_2
        try:
            self._read_at = self._changed_at()
            self._load(self.context)
        except (OSError, ssl.SSLError) as error:
            reason = getattr(error, "strerror", None) or getattr(error, "reason", None) or "unreadable"
            raise ConfigError(
                f"{self.certificate}, {self.key}: no certificate with its key ({reason})"
            ) from None

    def renew(self) -> None:
        """Take up a new certificate, once both files fit together; until then the old one serves."""
        with suppress(OSError, ssl.SSLError):
            changed_at = self._changed_at()
            if changed_at != self._read_at:
                self._load(
                    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                )  # half of a pair must not spoil the one in use
                self._load(self.context)
                self._read_at = changed_at

    def _load(self, context: ssl.SSLContext) -> None:
        context.load_cert_chain(self.certificate, self.key, password=_no_passphrase)

    def _changed_at(self) -> tuple[int, int]:
        return self.certificate.stat().st_mtime_ns, self.key.stat().st_mtime_ns


def _no_passphrase() -> str:
    """OpenSSL would ask at the terminal."""
    raise OSError(0, "the key has a passphrase")


class GatewayServer:
    """An open door; `close` it, or use it as a context manager."""

    def __init__(
        self,
        host: str,
        port: int,
        *,
        talks: Mapping[str, Talk],
        get: Callable[[str, Mapping[str, str]], Answer | None] = lambda path, headers: None,
        origins: Sequence[str] = (),
        tls: Tls | None = None,
        patience_s: float = OPEN_S,
    ) -> None:
        """Listen, and answer from now on.

        Args:
            host: a number, not a name.
            port: 0: the system chooses one.
            talks: who speaks at each path.
            get: answers a plain GET by its path and headers; None: there is nothing.
            origins: the pages that may dial; (): any.
            tls: without it only loopback makes sense, behind what has it.
            patience_s: how long a stranger has for TLS and HTTP.

        Raises:
            ConfigError: it cannot listen there.
        """
        self._talks, self._get, self._tls, self._patience_s = dict(talks), get, tls, patience_s
        self._origins: list[Origin | None] | None = [*map(Origin, origins), None] if origins else None
        self.listener = Listener(host, port)
        self.port = int(self.listener.getsockname()[1])
        self._loop = asyncio.new_event_loop()
        self._end = asyncio.Event()
        self._up = threading.Event()
        self._fault: Exception | None = None
        self._given: dict[ServerConnection, int] = {}
        self.faults = 0
        """How often something went wrong here that should not; each is a bug."""
        self._thread = threading.Thread(target=self._run, name="phones", daemon=True)
        self._thread.start()
        self._up.wait()
        if self._fault is not None:
            raise self._fault

    def close(self) -> None:
        """Hang up on everybody; harmless twice."""
        with suppress(RuntimeError):  # it has ended
            self._loop.call_soon_threadsafe(self._end.set)
        self._thread.join(2 * CLOSE_S + 1)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _run(self) -> None:
        self._loop.set_exception_handler(lambda loop, context: None)  # what strangers send may stand in it
        try:
            self._loop.run_until_complete(self._serve())
        except Exception as error:
            self._fault = error
        finally:
            self._up.set()
            self._loop.close()

    async def _serve(self) -> None:
        quiet = logging.getLogger("cluster.gateway")
        quiet.disabled = True  # what strangers send is not news, and may hold anything
        async with serve(
            self._meet,
            sock=self.listener,
            ssl=None if self._tls is None else self._tls.context,
            origins=self._origins,
            compression=None,
            process_request=self._asked,
            server_header=None,
            open_timeout=self._patience_s,
            ping_interval=PING_S,
            ping_timeout=PING_S,
            close_timeout=CLOSE_S,
            max_size=STRANGER_BYTES,
            max_queue=2,
            logger=quiet,
        ):
            self._up.set()
            while not self._end.is_set():
                with suppress(TimeoutError):
                    async with asyncio.timeout(LOOK_S):
                        await self._end.wait()
                if self._tls is not None:
                    self._tls.renew()

    async def _meet(self, socket: ServerConnection) -> None:
        assert socket.request is not None  # it was answered
        connection = Connection(socket, self.listener)
        try:
            await self._talks[socket.request.path](connection)
        except TimeoutError:
            connection.cut()
        except ConnectionClosed:
            pass
        except Exception:
            self.faults += 1
            connection.cut()

    def _asked(self, socket: ServerConnection, request: Request) -> Response | None:
        """Let a WebSocket in where somebody speaks, and answer all else from what there is."""
        if request.path in self._talks and "Upgrade" in request.headers:
            return None
        found = self._get(request.path.partition("?")[0], request.headers)
        if found is None:
            return socket.respond(HTTPStatus.NOT_FOUND, "there is nothing here\n")
        self._given = {one: size for one, size in self._given.items() if one.state is not State.CLOSED}
        if sum(self._given.values()) + len(found.body) > MOST_GIVEN:
            return socket.respond(HTTPStatus.SERVICE_UNAVAILABLE, "later\n")
        self._given[socket] = len(found.body)
        headers = Headers({**found.headers, "Content-Length": str(len(found.body)), "Connection": "close"})
        return Response(HTTPStatus.OK, "OK", headers, found.body)
