"""A push service on this machine: takes messages as those of browsers do, and checks who sent them."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from py_vapid import Vapid02


@dataclass
class PushService:
    """What came: path and headers; `status` and `body` are what the next messages get."""

    port: int = 0
    status: int = 201
    body: bytes = b""
    rung: list[tuple[str, dict[str, str]]] = field(default_factory=list)

    @property
    def origin(self) -> str:
        return f"http://127.0.0.1:{self.port}"


@contextmanager
def push_service() -> Iterator[PushService]:
    """Runs while the block does."""
    service = PushService()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            headers = {name.lower(): value for name, value in self.headers.items()}
            assert headers["content-length"] == "0", "nothing but the ringing is ever said"
            genuine = Vapid02.verify(headers["authorization"])
            service.rung.append((self.path, headers))
            self.send_response(service.status if genuine else 403)
            self.send_header("Content-Length", str(len(service.body)))
            self.end_headers()
            self.wfile.write(service.body)

        def log_message(self, *said: object) -> None:
            """Nothing."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    service.port = server.server_port
    thread = threading.Thread(target=server.serve_forever, args=(0.05,))
    thread.start()
    try:
        yield service
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
