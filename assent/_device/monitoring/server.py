"""Serve `/metrics` and `/healthz` over HTTP."""

from __future__ import annotations

import hmac
import os
import re
import secrets
import signal
import socket
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Any, ClassVar

from msgspec import json

from assent._device.http_server import Handler, HttpServer, Rejected, Response
from assent._device.monitoring.checks import health
from assent._device.monitoring.exposition import CONTENT_TYPE, metrics_text
from cluster.errors import ClusterError, ConfigError, StateError, UsageError
from cluster.features.phone.gateway.server import Tls
from cluster.io.presence import exists
from cluster.io.state_store.config import is_loopback
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.settings.gateway_config import listening

__all__ = ["Endpoint", "own_token_file", "read_endpoint", "serve_metrics"]

_REUSE_S = 1.0
"""How long a response is reused, which limits how often any number of clients can make the signer answer."""

_TOKEN = re.compile(rb"[!-~]{16,1024}")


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
    with _Server(endpoint, pages) as server:
        signal.signal(signal.SIGTERM, lambda *_: server.stop())
        host = f"[{endpoint.host}]" if ":" in endpoint.host else endpoint.host
        scheme = "http" if endpoint.tls is None else "https"
        on_ready(f"{scheme}://{host}:{server.port}/metrics")
        server.serve_until_stopped()


def _error(status: HTTPStatus, code: str, text: str) -> Response:
    return Response(status, json.encode({"error": {"code": code, "text": text}}) + b"\n")


def _metrics_response(datadirs: Sequence[DataDir], *, needs_service: bool) -> Response:
    return Response(HTTPStatus.OK, metrics_text(datadirs, needs_service=needs_service), CONTENT_TYPE)


def _health_response(datadirs: Sequence[DataDir], *, needs_service: bool) -> Response:
    result = health(datadirs, needs_service=needs_service)
    status = HTTPStatus.OK if result.ok else HTTPStatus.SERVICE_UNAVAILABLE
    return Response(status, json.encode(result) + b"\n")


class _Page:
    """Computes one response at a time, and shares it among all who ask meanwhile."""

    def __init__(self, compute: Callable[[], Response]) -> None:
        self._compute, self._lock = compute, threading.Lock()
        self._latest: Response | None = None
        self._reuse_until = 0.0

    def response(self) -> Response:
        with self._lock:
            if self._latest is None or time.monotonic() >= self._reuse_until:
                self._latest = self._guarded()
                self._reuse_until = time.monotonic() + _REUSE_S
            return self._latest

    def _guarded(self) -> Response:
        try:
            return self._compute()
        except Exception as error:  # its text may hold a path or a secret
            code = error.code if isinstance(error, ClusterError) else "bug"
            advice = "the metrics cannot be read; `assent metrics --once` says why"
            return _error(HTTPStatus.INTERNAL_SERVER_ERROR, code, advice)


class _Server(HttpServer):
    timeout = 0.5

    def __init__(self, endpoint: Endpoint, pages: dict[str, _Page]) -> None:
        self.endpoint, self.pages = endpoint, pages
        self._is_stopped = False
        try:
            super().__init__(endpoint.host, endpoint.port, _Handler)
        except OSError as error:
            reason = os.strerror(error.errno or 0).lower()
            raise StateError(
                f"cannot listen on {endpoint.host} port {endpoint.port}: {reason}",
                code="metrics-cannot-listen",
            ) from None

    def serve_until_stopped(self) -> None:
        # `serve_forever` can be ended only from another thread, and the process may be unable to start one.
        while not self._is_stopped:
            self.handle_request()
            self.service_actions()

    def stop(self) -> None:
        self._is_stopped = True

    def get_request(self) -> tuple[socket.socket, Any]:
        connection, address = super().get_request()
        if (tls := self.endpoint.tls) is not None:
            tls.renew()
            # The connection's own thread does the handshake with its first read, so a silent client blocks nobody.
            connection = tls.context.wrap_socket(connection, server_side=True, do_handshake_on_connect=False)
        return connection, address


class _Handler(Handler):
    server: _Server
    max_head_bytes = 8192
    response_headers: ClassVar = {"Allow": "GET, HEAD"}

    def respond(self) -> Response:
        path = self.path.partition("?")[0]
        if path not in self.server.pages:
            raise Rejected(HTTPStatus.NOT_FOUND, "not-found", "ask for /metrics or /healthz")
        if self.command not in ("GET", "HEAD"):
            raise Rejected(HTTPStatus.METHOD_NOT_ALLOWED, "method-not-allowed", "use GET")
        if path == "/metrics":
            self._check_token()
        return self.server.pages[path].response()

    def error_response(self, rejected: Rejected) -> Response:
        return _error(rejected.status, rejected.code, rejected.text)

    def _check_token(self) -> None:
        scheme, _, token = self.header("Authorization").partition(" ")
        if scheme.lower() != "bearer" or not hmac.compare_digest(token.encode(), self.server.endpoint.token):
            raise Rejected(
                HTTPStatus.UNAUTHORIZED,
                "invalid-token",
                "send the bearer token from the file that `assent metrics` names when it starts",
            )
