"""The HTTP server of the dashboard and the metrics. A connection has one thread and carries one request.

At the cap on connections, the oldest one that waits for its client is closed, so that idle ones keep nobody out.
"""

from __future__ import annotations

import io
import socket
import socketserver
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, ClassVar, NamedTuple

__all__ = ["MAX_CONNECTIONS", "Handler", "HttpServer", "Rejected", "Response"]

MAX_CONNECTIONS = 48
"""The metrics' unit allows 64 threads, of which the main one and the readings of two pages take up to 9."""

_THREAD_END_S = 1.0
"""How long a new connection waits for the thread of one that was closed to make room."""

_PATIENCE_S = 10.0
"""How long a client may take to send its headers, and again to read the response. It may not pause for longer."""


class Response(NamedTuple):
    """The status and the body that answer a request."""

    status: HTTPStatus
    body: bytes
    content_type: str = "application/json"


class Rejected(Exception):
    """A request that is answered with an error."""

    def __init__(self, status: HTTPStatus, code: str, text: str) -> None:
        self.status, self.code, self.text = status, code, text


class HttpServer(socketserver.ThreadingTCPServer):
    """Caps the connections, and closes those whose clients are too slow."""

    daemon_threads = True

    def __init__(self, host: str, port: int, handler: type[Handler]) -> None:
        """Start listening on `port`, or on a free one if it is 0. Raise OSError if that fails."""
        self.socket = socket.create_server(
            (host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET
        )
        socketserver.BaseServer.__init__(self, (host, port), handler)
        self.port: int = self.socket.getsockname()[1]
        self._lock = threading.Lock()
        self._free_threads = threading.Semaphore(MAX_CONNECTIONS)
        self._deadlines: dict[socket.socket, float | None] = {}
        """By connection, earliest first: until when it waits for its client, or None while it is being served."""

    def verify_request(self, request: Any, client_address: object) -> bool:
        """Accept a connection, unless the most that may be open are all being served."""
        with self._lock:
            if len(self._deadlines) >= MAX_CONNECTIONS:
                oldest = next(
                    (each for each, until_s in self._deadlines.items() if until_s is not None), None
                )
                if oldest is None:
                    return False
                self._hang_up(oldest)
            self._deadlines[request] = time.monotonic() + _PATIENCE_S
        return True

    def process_request(self, request: Any, client_address: Any) -> None:
        """Start a connection's thread, or close the connection if none can be had."""
        if not self._free_threads.acquire(timeout=_THREAD_END_S):
            self.shutdown_request(request)
            return
        try:
            super().process_request(request, client_address)
        except (RuntimeError, MemoryError):
            self._free_threads.release()
            self.shutdown_request(request)

    def process_request_thread(self, request: Any, client_address: Any) -> None:
        """Serve a connection, in its thread."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self._free_threads.release()

    def set_waiting(self, connection: socket.socket, *, is_waiting: bool) -> None:
        """Note whether a connection waits for its client. Raise ConnectionError if it has been closed."""
        with self._lock:
            if connection not in self._deadlines:
                raise ConnectionAbortedError
            del self._deadlines[connection]  # so that a response that has just begun is the last to be closed
            self._deadlines[connection] = time.monotonic() + _PATIENCE_S if is_waiting else None

    def service_actions(self) -> None:
        """Close the connections whose time is over."""
        with self._lock:
            for connection, until_s in list(self._deadlines.items()):
                if until_s is not None and until_s <= time.monotonic():
                    self._hang_up(connection)

    def shutdown_request(self, request: Any) -> None:
        """Close a connection and free its place."""
        with self._lock:
            self._deadlines.pop(request, None)
        super().shutdown_request(request)

    def handle_error(self, request: object, client_address: object) -> None:
        """Print nothing. A client may hang up at any time, and a fault's text may hold what it has sent."""

    def _hang_up(self, connection: socket.socket) -> None:
        del self._deadlines[connection]
        with suppress(OSError):
            # A TLS socket's own `shutdown` would first drop the encryption, while its thread may be writing.
            socket.socket.shutdown(connection, socket.SHUT_RDWR)


class _Reader(io.BufferedReader):
    """Bounds a request's line and headers, which alone are read line by line."""

    left_bytes = 0

    def readline(self, size: int | None = None, /) -> bytes:
        line = super().readline(self.left_bytes)
        self.left_bytes -= len(line)
        if not line.endswith(b"\n"):
            raise _malformed()
        return line


def _malformed() -> Rejected:
    return Rejected(HTTPStatus.BAD_REQUEST, "malformed-request", "send a short HTTP/1.1 request")


class Handler(BaseHTTPRequestHandler):
    """Reads one request and sends its response. A subclass implements `respond` and `error_response`."""

    server: HttpServer
    timeout, rbufsize = _PATIENCE_S, 0
    max_head_bytes: ClassVar[int]
    response_headers: ClassVar[Mapping[str, str]]

    def respond(self) -> Response:
        """Return the response to the request, or raise Rejected."""
        raise NotImplementedError

    def error_response(self, rejected: Rejected) -> Response:
        """Return the response to a rejected request."""
        raise NotImplementedError

    def header(self, name: str) -> str:
        """Return a header of the request, or "" if it is missing or repeated."""
        values = self.headers.get_all(name) or []
        return values[0].strip() if len(values) == 1 else ""

    def handle(self) -> None:
        """Serve the connection."""
        self.command = ""
        try:
            self._read_head()
            self.server.set_waiting(self.connection, is_waiting=False)
            response = self.respond()
        except Rejected as rejected:
            response = self.error_response(rejected)
        self.server.set_waiting(self.connection, is_waiting=True)
        self._send(response)

    def send_error(self, *_: object, **__: object) -> None:
        """Send nothing when `parse_request` fails, since its page would repeat the request."""

    def _read_head(self) -> None:
        self.rfile = reader = _Reader(self.rfile)
        reader.left_bytes = self.max_head_bytes
        self.raw_requestline = reader.readline()
        if not self.parse_request() or not self.request_version.startswith("HTTP/1."):
            raise _malformed()

    def _send(self, response: Response) -> None:
        # A malformed request counts as HTTP/0.9, which has no headers.
        self.request_version = self.protocol_version = "HTTP/1.1"
        self.send_response_only(response.status)
        headers = {"Content-Type": response.content_type, "Content-Length": str(len(response.body))}
        if response.status is HTTPStatus.UNAUTHORIZED:
            headers["WWW-Authenticate"] = "Bearer"
        headers |= {"Cache-Control": "no-store", "Connection": "close"}
        for name, value in {**self.response_headers, **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(response.body)
