"""An HTTP server on loopback that stands in for a webhook's receiver or an ntfy server."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple


class Posted(NamedTuple):
    path: str
    headers: dict[str, str]
    body: bytes
    port: int

    @property
    def event(self) -> dict[str, Any]:
        return json.loads(self.body)["data"]


class Receiver(ThreadingHTTPServer):
    """`answer` returns a status, or the pieces of a raw reply. `accepted` has the requests that got a 200."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.answer: Callable[[Posted], int | Iterator[bytes]] = lambda posted: 200
        self.requests: list[Posted] = []
        self.accepted: list[Posted] = []
        self.url = f"http://127.0.0.1:{self.server_port}"

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore a client that hangs up."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        posted = Posted(self.path, dict(self.headers), body, self.client_address[1])
        self.server.requests.append(posted)
        answer = self.server.answer(posted)
        if isinstance(answer, int):
            self.server.accepted += [posted] if answer == 200 else []
            answer = iter([b"HTTP/1.1 %d -\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n" % answer])
        with suppress(OSError):
            for piece in answer:
                self.wfile.write(piece)


@contextmanager
def receiving(certificate: Path | None = None) -> Iterator[Receiver]:
    """Run a receiver for the duration of the block, with TLS if `certificate` names a PEM file with a key."""
    with Receiver() as receiver:
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            receiver.socket = context.wrap_socket(receiver.socket, server_side=True)
        threading.Thread(target=receiver.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield receiver
        finally:
            receiver.shutdown()
