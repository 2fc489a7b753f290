"""Accepts connections, and keeps slow or idle ones from holding up the others.

uvicorn's own server accepts without limit, and has no deadline for a request's headers or for the reading of a reply.
So this module accepts the connections, and gives each to uvicorn's HTTP/1.1 protocol.

uvicorn does not document that class, so its version is held to one minor release.
"""

from __future__ import annotations

import asyncio
import logging
import resource
import socket
import sys
import weakref
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus

import msgspec
from starlette.types import ASGIApp
from uvicorn import Config
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from assent.http.bodies import ErrorReply
from assent.http.threads import busy
from cluster.errors import UsageError
from cluster.features.phone.gateway.server import Tls

__all__ = ["Connection", "Connections"]

_HEADERS_S = 10.0
"""How long a connection without a valid token has for its TLS handshake, and then for each request's headers."""

_IDLE_S = 75.0
"""The same for a connection that has shown a valid token. It exceeds the idle time of common proxies."""

_READ_REPLY_S = 30.0

_MOST_CONNECTIONS = 512
_ACCEPT_AGAIN_S = 0.1

_SILENT = logging.Logger("assent.http", logging.CRITICAL + 1)
"""Replaces uvicorn's loggers, whose lines would have paths, queries and the text of exceptions."""


class Connections:
    """The open connections, of which those that have waited longest give way to new ones."""

    def __init__(self, app: ASGIApp, tls: Tls | None) -> None:
        self.config = Config(
            app,
            http="h11",
            ws="none",
            lifespan="off",
            interface="asgi3",
            log_config=None,
            proxy_headers=False,
            timeout_keep_alive=int(2 * _IDLE_S),  # our own deadline comes first
        )
        self.state, self._tls = ServerState(), tls
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        is_unlimited = descriptors == resource.RLIM_INFINITY
        self._most = _MOST_CONNECTIONS if is_unlimited else min(_MOST_CONNECTIONS, descriptors // 2)
        self._open: dict[Connection, None] = {}
        self._working = Counter[bytes]()

    async def accept(self, listener: socket.socket) -> None:
        """Serve the listener's connections until cancelled, and then close them."""
        try:
            while True:
                try:
                    accepted, _ = listener.accept()
                except BlockingIOError:
                    await _readable(listener)
                    continue
                except OSError:  # the peer has left, or there are no descriptors
                    await asyncio.sleep(_ACCEPT_AGAIN_S)
                    continue
                if len(self._open) >= self._most:
                    self._least_needed().drop()
                self._open[Connection(self, accepted, self._tls)] = None
                await asyncio.sleep(0)  # a flood of connections must leave time for requests
        finally:
            for connection in tuple(self._open):
                connection.drop()

    @contextmanager
    def working(self, connection: Connection, token_id: bytes) -> Iterator[None]:
        """Keep a connection from being evicted while a valid token's request is answered.

        Raise ClusterError if too many are, so that there is always space for new connections and for other tokens.
        """
        connection.has_token = True
        if self._working[token_id] >= (most := self._most * 3 // 8):
            raise UsageError(
                f"this token has {most} requests in progress; repeat this one in a moment",
                code="rate-limited",
            )
        if self._working.total() >= self._most * 3 // 4:
            raise busy()
        self._working[token_id] += 1
        connection.is_working = True
        try:
            yield
        finally:
            connection.is_working = False
            self._working -= Counter([token_id])

    def move_to_end(self, connection: Connection) -> None:
        """Note that a connection was just used."""
        if connection in self._open:
            self._open[connection] = self._open.pop(connection)

    def forget(self, connection: Connection) -> None:
        """Note that a connection has closed."""
        self._open.pop(connection, None)

    def _least_needed(self) -> Connection:
        """Return the oldest connection without a token. If those are few, they may be about to show theirs."""
        waiting = [connection for connection in self._open if not connection.is_working]
        anonymous = [connection for connection in waiting if not connection.has_token]
        return (anonymous if len(anonymous) > self._most // 8 else waiting)[0]


async def _readable(listener: socket.socket) -> None:
    """Wait for a caller. asyncio's `sock_accept` raises InvalidStateError if it is cancelled just as one connects."""
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(listener, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(listener)


class Connection(H11Protocol):
    """One connection, with deadlines and JSON errors. A request finds it in its ASGI state as `connection`."""

    def __init__(self, connections: Connections, accepted: socket.socket, tls: Tls | None) -> None:
        # Without a cycle, a closed connection is freed at once. uvicorn keeps it until its request has ended.
        super().__init__(connections.config, connections.state, {"connection": weakref.proxy(self)})
        self.logger, self.access_log = _SILENT, False
        self.all, self.has_token, self.is_working, self.is_closed = connections, False, False, False
        self._socket, self._is_made = accepted, False
        self._header_timer: asyncio.TimerHandle | None = None
        self._write_timer: asyncio.TimerHandle | None = None
        self._opening = self.loop.create_task(self._open(tls))

    async def _open(self, tls: Tls | None) -> None:
        if tls is not None:
            tls.renew()
        context, handshake_s = (None, None) if tls is None else (tls.context, _HEADERS_S)
        try:
            self._socket.setblocking(False)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self.loop.connect_accepted_socket(
                lambda: self, self._socket, ssl=context, ssl_handshake_timeout=handshake_s
            )
        except OSError:
            self._socket.close()
            self._note_closed()

    def drop(self) -> None:
        """Close the connection at once, also during its TLS handshake."""
        if self._is_made:
            self.transport.abort()
        else:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
        self._note_closed()

    def upgrade(self) -> tuple[asyncio.StreamReader, asyncio.Transport]:
        """Hand the socket to the current request, which must bound and close it. Reading starts with that request."""
        reader = asyncio.StreamReader()
        headers = b"".join(b"%s: %s\r\n" % header for header in self.headers)
        reader.feed_data(b"%s / HTTP/1.1\r\n%s\r\n" % (self.scope["method"].encode(), headers))
        self.transport.set_protocol(protocol := asyncio.StreamReaderProtocol(reader))
        protocol.connection_made(self.transport)
        self.flow.resume_reading()
        self.cycle.disconnected = True
        self.connections.discard(self)
        self._note_closed()
        return reader, self.transport

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Start the deadline for the first request."""
        super().connection_made(transport)
        self._is_made = True
        self._expect_request()

    def connection_lost(self, exc: Exception | None) -> None:
        """Stop the deadlines."""
        if self._is_made:
            super().connection_lost(exc)
            self._unset_keepalive_if_required()
        self._note_closed()

    def on_response_complete(self) -> None:
        """Start the deadline for the next request. It also ends the rest of a body that was refused unread."""
        self._expect_request()
        self.all.move_to_end(self)
        super().on_response_complete()

    def pause_writing(self) -> None:
        """Start the deadline for the peer to read."""
        super().pause_writing()
        self._expect_reading()

    def resume_writing(self) -> None:
        """Stop the deadline for the peer to read."""
        super().resume_writing()
        if self._write_timer is not None:
            self._write_timer.cancel()

    def send_400_response(self, msg: str) -> None:
        """Answer bytes that are not HTTP. uvicorn calls this while it handles the parser's exception."""
        if getattr(sys.exception(), "error_status_hint", 400) == 431:
            self._refuse(431, ErrorReply("headers-too-large", "the headers exceed 16 KiB"))
        else:
            self._refuse(400, ErrorReply("invalid-http", "the request is not valid HTTP/1.1"))

    def _expect_request(self) -> None:
        if self._header_timer is not None:
            self._header_timer.cancel()
        if not self.is_closed:
            self._header_timer = self.loop.call_later(
                _IDLE_S if self.has_token else _HEADERS_S, self._time_out
            )

    def _expect_reading(self) -> None:
        if self._write_timer is None or self._write_timer.cancelled():
            self._write_timer = self.loop.call_later(_READ_REPLY_S, self.drop)

    def _time_out(self) -> None:
        if self._is_answering:
            return  # the request has deadlines of its own
        if self.conn.trailing_data[0] and not self.transport.is_closing():
            self._refuse(408, ErrorReply("request-too-slow", "the headers did not arrive in time"))
        self.drop()

    @property
    def _is_answering(self) -> bool:
        return self.cycle is not None and not self.cycle.response_complete  # type: ignore[redundant-expr]

    def _refuse(self, status: int, error: ErrorReply) -> None:
        """Send an error, unless this request already has a reply, and close the connection."""
        if str(self.conn.our_state) in ("IDLE", "SEND_RESPONSE"):
            body = msgspec.json.encode(error)
            head = (
                f"HTTP/1.1 {status} {HTTPStatus(status).phrase}\r\ncontent-type: application/json\r\n"
                f"content-length: {len(body)}\r\nconnection: close\r\n\r\n"
            )
            self.transport.write(head.encode() + body)
        if self._is_answering:
            self.cycle.disconnected = True
        self.transport.close()
        self._expect_reading()

    def _note_closed(self) -> None:
        self.is_closed = True
        self.all.forget(self)
        for timer in filter(None, (self._header_timer, self._write_timer)):
            timer.cancel()
