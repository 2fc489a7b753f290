"""A fake Web Push service on loopback that verifies the sender's VAPID signature."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from py_vapid import Vapid02


@dataclass
class PushService:
    """The service's state. `rung` has each request's path and headers; `status` and `body` set the reply."""

    port: int = 0
    status: int = 201
    body: bytes = b""
    rung: list[tuple[str, dict[str, str]]] = field(default_factory=list)

    @property
    def origin(self) -> str:
        return f"http://127.0.0.1:{self.port}"


@contextmanager
def push_service() -> Iterator[PushService]:
    """Run the service for the duration of the block."""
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
            """Suppress request logging."""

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
