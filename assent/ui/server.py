"""The dashboard's HTTP server: the page's files, and its acts for a browser that has opened a one-time link.

The session's secret travels in a header, because a cookie would also go to every other port of localhost.
"""

from __future__ import annotations

import json
import re
import socketserver
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

from assent._device.phone.page_files import page_folder
from assent._device.shipped import shipped
from assent.ui.access import Access
from cluster.errors import ConfigError, StateError
from cluster.io.presence import is_dir, is_file
from taproot.backend import prepare_for_threads

__all__ = ["MAX_BODY_BYTES", "Act", "DashboardServer", "page_files"]

Act = Callable[[dict[str, Any]], Mapping[str, object]]
"""Answers `{act, ...args}` with `{reply}` or `{error, code}`."""

MAX_BODY_BYTES = 2 * 1024 * 1024
"""Enough for a batch file of 1 MiB in base64, which is the most that the page sends."""

_MAX_TOKEN_BODY_BYTES = 256
_MOST_CONNECTIONS = 64

_HOST = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]{1,5})?")
"""Any port is accepted, because SSH may forward from another one."""

_TYPES = {
    ".html": "text/html; charset=utf-8",
    ".mjs": "text/javascript; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".svg": "image/svg+xml",
}

_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    ),
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
}


def page_files() -> dict[str, Path]:
    """Return the page's files by URL path. A request is only looked up here, so it can name no other file."""
    folder = shipped("page") if is_dir(shipped("page")) else shipped("phone") / "page"
    index = folder / "desk" / "index.html"
    if not is_file(index):
        raise ConfigError(f"{index} is missing; reinstall Assent", code="dashboard-missing")
    files = (file for file in folder.rglob("*") if file.suffix in _TYPES.keys() - {".html", ".js"})
    served = {"/": index} | {f"/{file.relative_to(folder).as_posix()}": file for file in files}
    with suppress(ConfigError):  # only the built phone app has the decoder of QR codes
        served |= {f"/qr/{file.name}": file for file in page_folder().glob("qr/*.js")}
    return served


class _Rejected(Exception):
    def __init__(self, status: HTTPStatus, code: str, text: str) -> None:
        self.status, self.code, self.text = status, code, text


class DashboardServer(socketserver.ThreadingTCPServer):
    """Listens on 127.0.0.1 only. `on_opened` is called when a link has been used."""

    daemon_threads = allow_reuse_address = True
    request_queue_size = 128

    def __init__(
        self, port: int, files: Mapping[str, Path], act: Act, on_opened: Callable[[], None] = lambda: None
    ) -> None:
        """Start listening on `port`, or on a free one if it is 0. Raise StateError if that fails."""
        self.files, self.act, self.on_opened, self.access = files, act, on_opened, Access()
        prepare_for_threads()
        self._room = threading.BoundedSemaphore(_MOST_CONNECTIONS)
        try:
            super().__init__(("127.0.0.1", port), _Handler)
        except OSError as error:
            raise StateError(
                f"cannot listen on port {port} ({(error.strerror or '').lower()}); choose another, or leave out --port",
                code="port-unavailable",
            ) from None

    @property
    def port(self) -> int:
        """The port that the server listens on."""
        return int(self.server_address[1])

    def new_link(self) -> str:
        """Return a link that opens the dashboard once. Browsers send its fragment to no server."""
        return f"http://127.0.0.1:{self.port}/#t={self.access.new_token()}"

    def verify_request(self, request: object, client_address: object) -> bool:
        """Accept a connection unless too many are open."""
        return self._room.acquire(blocking=False)

    def finish_request(self, request: Any, client_address: Any) -> None:
        """Serve a connection."""
        try:
            super().finish_request(request, client_address)
        finally:
            self._room.release()

    def handle_error(self, request: object, client_address: object) -> None:
        """Print nothing. A browser may hang up at any time, and `act` reports its own faults."""


class _Handler(BaseHTTPRequestHandler):
    server: DashboardServer
    timeout = 10

    def do_GET(self) -> None:
        self._answer(self._file)

    def do_POST(self) -> None:
        self._answer(self._call)

    def version_string(self) -> str:
        return "Assent"

    def log_message(self, *_: object) -> None:
        pass

    def _answer(self, respond: Callable[[], tuple[str, bytes]]) -> None:
        try:
            self._check_host()
            status, (kind, body) = HTTPStatus.OK, respond()
        except _Rejected as rejected:
            status, (kind, body) = rejected.status, _json({"error": rejected.text, "code": rejected.code})
        self.send_response(status)
        for name, value in {**_HEADERS, "Content-Type": kind, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def _header(self, name: str) -> str:
        values = self.headers.get_all(name) or []
        return values[0] if len(values) == 1 else ""

    def _check_host(self) -> None:
        # A web page whose name resolves to loopback (DNS rebinding) would otherwise count as the same origin.
        if not _HOST.fullmatch(self._header("Host")):
            raise _Rejected(HTTPStatus.FORBIDDEN, "wrong-host", "ask 127.0.0.1 or localhost")

    def _file(self) -> tuple[str, bytes]:
        file = self.server.files.get(self.path)
        if file is None:
            raise _Rejected(HTTPStatus.NOT_FOUND, "not-found", "no such file")
        return _TYPES[file.suffix], file.read_bytes()

    def _call(self) -> tuple[str, bytes]:
        if self._header("Origin") != f"http://{self._header('Host')}":
            raise _Rejected(HTTPStatus.FORBIDDEN, "wrong-origin", "only the dashboard's own page may ask")
        if self.path == "/session":
            return _json({"session": self._open_session()})
        if self.path != "/act":
            raise _Rejected(HTTPStatus.NOT_FOUND, "not-found", "ask for /session or /act")
        scheme, _, session = self._header("Authorization").partition(" ")
        if scheme != "Bearer" or not self.server.access.admits(session):
            raise _Rejected(HTTPStatus.UNAUTHORIZED, "session-ended", "open a new link from `assent ui`")
        return _json(self.server.act(self._body(MAX_BODY_BYTES)))

    def _open_session(self) -> str:
        token = self._body(_MAX_TOKEN_BODY_BYTES).get("token")
        session = self.server.access.exchange(token) if isinstance(token, str) else None
        if session is None:
            raise _Rejected(HTTPStatus.UNAUTHORIZED, "link-used", "this link was used already, or is too old")
        self.server.on_opened()
        return session

    def _body(self, max_bytes: int) -> dict[str, Any]:
        if self._header("Content-Type").partition(";")[0].strip().lower() != "application/json":
            raise _Rejected(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "malformed-request", "send application/json")
        length = self._header("Content-Length")
        if not re.fullmatch("[0-9]{1,9}", length) or int(length) > max_bytes:
            raise _Rejected(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "malformed-request", f"send at most {max_bytes} bytes"
            )
        try:
            body = json.loads(self.rfile.read(int(length)))
            json.dumps(body, ensure_ascii=False, allow_nan=False).encode()  # a lone surrogate fails here
        except (ValueError, RecursionError):
            body = None
        if not isinstance(body, dict):
            raise _Rejected(HTTPStatus.BAD_REQUEST, "malformed-request", "send a JSON object")
        return body


def _json(value: Mapping[str, object]) -> tuple[str, bytes]:
    return "application/json", json.dumps(value, default=bytes.hex).encode()
