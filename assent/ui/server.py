"""The dashboard's HTTP server: the page's files, and its acts for a browser that has opened a one-time link.

The session's secret travels in a header, because a cookie would also go to every other port of localhost.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any

from assent._device.http_server import Handler, HttpServer, Rejected, Response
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
    "Allow": "GET, POST",
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    ),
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


class DashboardServer(HttpServer):
    """Listens on 127.0.0.1 only. `on_opened` is called when a link has been used."""

    def __init__(
        self, port: int, files: Mapping[str, Path], act: Act, on_opened: Callable[[], None] = lambda: None
    ) -> None:
        """Start listening on `port`, or on a free one if it is 0. Raise StateError if that fails."""
        self.files, self.act, self.on_opened, self.access = files, act, on_opened, Access()
        prepare_for_threads()
        try:
            super().__init__("127.0.0.1", port, _Handler)
        except OSError as error:
            reason = os.strerror(error.errno or 0).lower()
            raise StateError(
                f"cannot listen on port {port} ({reason}); choose another, or leave out --port",
                code="port-unavailable",
            ) from None

    def new_link(self) -> str:
        """Return a link that opens the dashboard once. Browsers send its fragment to no server."""
        return f"http://127.0.0.1:{self.port}/#t={self.access.new_token()}"


class _Handler(Handler):
    server: DashboardServer
    max_head_bytes = 256 * 1024  # a browser also sends the cookies of every other port of localhost
    response_headers = _HEADERS

    def respond(self) -> Response:
        self._check_host()
        if self.command not in ("GET", "POST"):
            raise Rejected(HTTPStatus.METHOD_NOT_ALLOWED, "method-not-allowed", "use GET or POST")
        return self._file() if self.command == "GET" else self._call()

    def error_response(self, rejected: Rejected) -> Response:
        return _json({"error": rejected.text, "code": rejected.code}, rejected.status)

    def _check_host(self) -> None:
        # A web page whose name resolves to loopback (DNS rebinding) would otherwise count as the same origin.
        if not _HOST.fullmatch(self.header("Host")):
            raise Rejected(HTTPStatus.FORBIDDEN, "wrong-host", "ask 127.0.0.1 or localhost")

    def _file(self) -> Response:
        file = self.server.files.get(self.path)
        if file is None:
            raise Rejected(HTTPStatus.NOT_FOUND, "not-found", "no such file")
        return Response(HTTPStatus.OK, file.read_bytes(), _TYPES[file.suffix])

    def _call(self) -> Response:
        if self.header("Origin") != f"http://{self.header('Host')}":
            raise Rejected(HTTPStatus.FORBIDDEN, "wrong-origin", "only the dashboard's own page may ask")
        if self.path == "/session":
            return _json({"session": self._open_session()})
        if self.path != "/act":
            raise Rejected(HTTPStatus.NOT_FOUND, "not-found", "ask for /session or /act")
        scheme, _, session = self.header("Authorization").partition(" ")
        if scheme != "Bearer" or not self.server.access.admits(session):
            raise Rejected(HTTPStatus.UNAUTHORIZED, "session-ended", "open a new link from `assent ui`")
        return _json(self.server.act(self._body(MAX_BODY_BYTES)))

    def _open_session(self) -> str:
        # Any local program can get this far, so it must not keep its place by sending the body slowly.
        self.server.set_waiting(self.connection, is_waiting=True)
        token = self._body(_MAX_TOKEN_BODY_BYTES).get("token")
        self.server.set_waiting(self.connection, is_waiting=False)
        session = self.server.access.exchange(token) if isinstance(token, str) else None
        if session is None:
            raise Rejected(HTTPStatus.UNAUTHORIZED, "link-used", "this link was used already, or is too old")
        self.server.on_opened()
        return session

    def _body(self, max_bytes: int) -> dict[str, Any]:
        if self.header("Content-Type").partition(";")[0].strip().lower() != "application/json":
            raise Rejected(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "malformed-request", "send application/json")
        length = self.header("Content-Length")
        if not re.fullmatch("[0-9]{1,9}", length) or int(length) > max_bytes:
            raise Rejected(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "malformed-request", f"send at most {max_bytes} bytes"
            )
        try:
            body = json.loads(self.rfile.read(int(length)))
            json.dumps(body, ensure_ascii=False, allow_nan=False).encode()  # a lone surrogate fails here
        except (ValueError, RecursionError):
            body = None
        if not isinstance(body, dict):
            raise Rejected(HTTPStatus.BAD_REQUEST, "malformed-request", "send a JSON object")
        return body


def _json(value: Mapping[str, object], status: HTTPStatus = HTTPStatus.OK) -> Response:
    return Response(status, json.dumps(value, default=bytes.hex).encode())
