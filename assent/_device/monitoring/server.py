"""Serve `/metrics` and `/healthz` over HTTP, one request for each connection.

The number of connections is capped. At the cap, the connection that has been silent for longest is closed, so that
idle ones cannot keep a scraper out.
"""

from __future__ import annotations

import asyncio
import hmac
import os
import re
import secrets
import signal
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import NamedTuple

from msgspec import json

from assent._device.monitoring.checks import health
from assent._device.monitoring.exposition import CONTENT_TYPE, metrics_text
from cluster.errors import ClusterError, ConfigError, StateError, UsageError
from cluster.features.phone.gateway.server import Tls
from cluster.io.presence import exists
from cluster.io.state_store.config import is_loopback
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.settings.gateway_config import listening

__all__ = ["MAX_CONNECTIONS", "Endpoint", "own_token_file", "read_endpoint", "serve_metrics"]

MAX_CONNECTIONS = 64
_MAX_HEAD_BYTES = 8192
_REQUEST_S = 10.0
"""How long a client may take to send its request, and again to read the response."""

_REUSE_S = 1.0
"""How long a response is reused, which limits how often any number of clients can make the signer answer."""

_TOKEN = re.compile(rb"[!-~]{16,1024}")
_REQUEST_LINE = re.compile(r"([A-Z]+) (/[^ ?]*)\S* HTTP/1\.[01]")


@dataclass(frozen=True, slots=True)
class Endpoint:
    """Where to listen. `token` is the bearer token for `/metrics`."""

    host: str
    port: int
    tls: Tls | None
    token: bytes = field(repr=False)


def read_endpoint(listen: str, certificate: Path | None, key: Path | None, token_file: Path) -> Endpoint:
    """Check the settings, and read the files that they name.

    Raises:
        UsageError: the address is invalid, or is not loopback and lacks TLS.
        ConfigError, StateError: a file cannot be used.
    """
    host, port = listening(listen)
    if (certificate is None) != (key is None):
        raise UsageError("give both a TLS certificate and its key, or neither", code="invalid-certificate")
    if not is_loopback(host) and certificate is None:
        raise UsageError(
            f"{listen} is not a loopback address, and the metrics show balances, so it needs TLS",
            code="metrics-need-tls",
        )
    tls = None if certificate is None or key is None else Tls(certificate, key)
    return Endpoint(host, port, tls, _read_token(token_file))


def own_token_file(datadir: DataDir) -> Path:
    """Return the data directory's token file, and make it if there is none. Raise StateError if that fails."""
    file = datadir.metrics_token_file
    if not exists(file):
        write_private(file, f"{secrets.token_hex(32)}\n".encode(), replace=False)
    return file


def _read_token(file: Path) -> bytes:
    token = read_private(file).strip()
    if not _TOKEN.fullmatch(token):
        raise ConfigError(
            f"{file}: a token is one line of 16 to 1,024 characters without spaces; `openssl rand -hex 32` makes one",
            code="invalid-token-file",
        )
    return token


def serve_metrics(
    datadirs: Sequence[DataDir], endpoint: Endpoint, on_ready: Callable[[str], None], *, needs_service: bool
) -> None:
    """Serve until SIGTERM or Ctrl-C. Call this in the main thread. `on_ready` receives the URL of the metrics.

    Raises:
        StateError: the address cannot be listened on.
    """
    pages = {
        "/metrics": _Page(lambda: _metrics_response(datadirs, needs_service=needs_service)),
        "/healthz": _Page(lambda: _health_response(datadirs, needs_service=needs_service)),
    }
    with _listen(endpoint) as listener:
        host = f"[{endpoint.host}]" if ":" in endpoint.host else endpoint.host
        scheme = "http" if endpoint.tls is None else "https"
        url = f"{scheme}://{host}:{listener.getsockname()[1]}/metrics"
        asyncio.run(_Server(endpoint, pages).run(listener, lambda: on_ready(url)))


def _listen(endpoint: Endpoint) -> socket.socket:
    family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
    try:
        return socket.create_server((endpoint.host, endpoint.port), family=family)
    except OSError as error:
        reason = os.strerror(error.errno or 0).lower()
        raise StateError(
            f"cannot listen on {endpoint.host} port {endpoint.port}: {reason}", code="metrics-cannot-listen"
        ) from None


class _Response(NamedTuple):
    status: HTTPStatus
    body: bytes
    content_type: str = "application/json"

    @classmethod
    def error(cls, status: HTTPStatus, code: str, text: str) -> _Response:
        return cls(status, json.encode({"error": {"code": code, "text": text}}) + b"\n")

    def head(self) -> bytes:
        extra = {
            HTTPStatus.UNAUTHORIZED: "WWW-Authenticate: Bearer\r\n",
            HTTPStatus.METHOD_NOT_ALLOWED: "Allow: GET, HEAD\r\n",
        }.get(self.status, "")
        return (
            f"HTTP/1.1 {self.status.value} {self.status.phrase}\r\nContent-Type: {self.content_type}\r\n"
            f"Content-Length: {len(self.body)}\r\nCache-Control: no-store\r\nConnection: close\r\n{extra}\r\n"
        ).encode()


def _metrics_response(datadirs: Sequence[DataDir], *, needs_service: bool) -> _Response:
    return _Response(HTTPStatus.OK, metrics_text(datadirs, needs_service=needs_service), CONTENT_TYPE)


def _health_response(datadirs: Sequence[DataDir], *, needs_service: bool) -> _Response:
    result = health(datadirs, needs_service=needs_service)
    status = HTTPStatus.OK if result.ok else HTTPStatus.SERVICE_UNAVAILABLE
    return _Response(status, json.encode(result) + b"\n")


class _Page:
    """Computes one response at a time in a thread, and shares it among all who ask meanwhile."""

    def __init__(self, compute: Callable[[], _Response]) -> None:
        self._compute, self._lock = compute, asyncio.Lock()
        self._latest: _Response | None = None
        self._reuse_until = 0.0

    async def response(self) -> _Response:
        async with self._lock:
            if self._latest is None or time.monotonic() >= self._reuse_until:
                self._latest = await asyncio.to_thread(self._guarded)
                self._reuse_until = time.monotonic() + _REUSE_S
            return self._latest

    def _guarded(self) -> _Response:
        try:
            return self._compute()
        except Exception as error:  # its text may hold a path or a secret
            code = error.code if isinstance(error, ClusterError) else "bug"
            advice = "the metrics cannot be read; `assent metrics --once` says why"
            return _Response.error(HTTPStatus.INTERNAL_SERVER_ERROR, code, advice)


class _Server:
    def __init__(self, endpoint: Endpoint, pages: dict[str, _Page]) -> None:
        self._endpoint, self._pages = endpoint, pages
        self._is_silent: dict[asyncio.Task[None], bool] = {}
        """The task of each open connection, oldest first, with True while it waits for the client."""

    async def run(self, listener: socket.socket, on_ready: Callable[[], None]) -> None:
        stop = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        server = await asyncio.start_server(self._connected, sock=listener, limit=_MAX_HEAD_BYTES)
        on_ready()
        await stop.wait()
        server.close()

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task, transport = asyncio.current_task(), writer.transport  # TLS replaces the writer's
        assert task is not None
        try:
            if self._make_room():
                self._is_silent[task] = True
                with suppress(OSError, EOFError, asyncio.CancelledError):  # asyncio would log a traceback
                    await self._exchange(reader, writer, task)
        finally:
            self._is_silent.pop(task, None)
            transport.abort()

    def _make_room(self) -> bool:
        if len(self._is_silent) < MAX_CONNECTIONS:
            return True
        oldest = next((task for task, is_silent in self._is_silent.items() if is_silent), None)
        if oldest is not None:
            del self._is_silent[oldest]
            oldest.cancel()
        return oldest is not None

    async def _exchange(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, task: asyncio.Task[None]
    ) -> None:
        async with asyncio.timeout(_REQUEST_S):
            head = await self._read_head(reader, writer)
        self._is_silent[task] = False
        response = await self._respond(head)
        self._is_silent[task] = True
        async with asyncio.timeout(_REQUEST_S):
            writer.write(response.head() + (b"" if head.startswith("HEAD ") else response.body))
            writer.close()
            await writer.wait_closed()

    async def _read_head(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> str:
        """Return the request's line and headers, or "" if they are too long."""
        if (tls := self._endpoint.tls) is not None:
            tls.renew()
            await writer.start_tls(tls.context)
        try:
            return (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
        except asyncio.LimitOverrunError:
            return ""

    async def _respond(self, head: str) -> _Response:
        first, *lines = head.split("\r\n")
        request = _REQUEST_LINE.fullmatch(first)
        if request is None:
            return _Response.error(
                HTTPStatus.BAD_REQUEST, "malformed-request", "send a short HTTP/1.1 request"
            )
        method, path = request.groups()
        if path not in self._pages:
            return _Response.error(HTTPStatus.NOT_FOUND, "not-found", "ask for /metrics or /healthz")
        if method not in ("GET", "HEAD"):
            return _Response.error(HTTPStatus.METHOD_NOT_ALLOWED, "method-not-allowed", "use GET")
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        refusal = self._refusal(headers) if path == "/metrics" else None
        return refusal or await self._pages[path].response()

    def _refusal(self, headers: dict[str, str]) -> _Response | None:
        """Return the response for a client that may not see the balances, or None if it may."""
        scheme, _, token = headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer" and hmac.compare_digest(token.encode(), self._endpoint.token):
            return None
        return _Response.error(
            HTTPStatus.UNAUTHORIZED,
            "invalid-token",
            "send the bearer token from the file that `assent metrics` names when it starts",
        )
