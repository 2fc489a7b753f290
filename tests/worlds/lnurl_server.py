"""A small server on loopback behind one Lightning address. Only a wallet on regtest may fetch from it."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.parse import parse_qs, urlsplit

from taproot.lightning import bolt11

WELL_KNOWN = "/.well-known/lnurlp/shop"

SOLD = {
    "description": "Locker for one day",
    "message": "Locker 7, code 4821",
    "url": "https://shop.example/7",
}
"""What `LnurlServer.sell` makes a server send, as a payment's `payee_texts`."""

UNPAID = SOLD | {"message": "", "url": ""}


def encoded(url: str) -> str:
    """Return a URL as an LNURL."""
    return bolt11.encode("lnurl", "", url.encode())


class LnurlServer(ThreadingTCPServer):
    """`make_invoice` takes msat, and returns an invoice or a whole reply. `asked` and `invoices` list what happened.

    `replies` has other answers by path, as a status, headers and a body.
    """

    request_queue_size, daemon_threads = 128, True

    def __init__(self, make_invoice: Callable[[int], str | dict]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.make_invoice, self.asked, self.invoices, self.replies = make_invoice, [], [], {}
        self.server_port = self.server_address[1]
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.address, self.lnurl = f"shop@127.0.0.1:{self.server_port}", encoded(f"{self.url}/pay/1")
        self.terms = {
            "tag": "payRequest",
            "callback": f"{self.url}/callback",
            "minSendable": 1_000,
            "maxSendable": 10**10,
            "metadata": '[["text/plain", "A shop"]]',
        }
        self.action = None

    def sell(self) -> None:
        """Describe what is sold, and deliver a code and a link with each invoice (LUD-09)."""
        self.terms["metadata"] = json.dumps([["text/plain", SOLD["description"]]])
        self.action = {"tag": "url", "description": SOLD["message"], "url": SOLD["url"]}

    def answer(self, target: str) -> tuple[int, dict[str, str], object]:
        self.asked.append(target)
        parts = urlsplit(target)
        if parts.path in self.replies:
            return self.replies[parts.path]
        if parts.path != "/callback":
            return 200, {}, self.terms
        made = self.make_invoice(int(parse_qs(parts.query)["amount"][0]))
        if isinstance(made, dict):
            return 200, {}, made
        self.invoices.append(made)
        return 200, {}, {"pr": made, "routes": [], "successAction": self.action}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status, headers, body = self.server.answer(self.path)
        with suppress(OSError):
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body if isinstance(body, bytes) else json.dumps(body).encode())

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def lnurl_server(
    make_invoice: Callable[[int], str | dict], tls: ssl.SSLContext | None = None
) -> Iterator[LnurlServer]:
    """Run the server for the duration of the block. It calls `make_invoice` in its own threads."""
    with LnurlServer(make_invoice) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
