"""A server on loopback that answers HTTP requests with arbitrary bytes, at any speed."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.client import parse_headers


@contextmanager
def evil_http(answer: Callable[[socket.socket], None]) -> Iterator[str]:
    """Yield the server's URL. `answer` gets each socket after the request is read; the socket is then closed."""
    stop = threading.Event()

    def serve(listener: socket.socket) -> None:
        while not stop.is_set():
            with suppress(OSError):
                line, _ = listener.accept()
                with line, suppress(OSError):
                    line.settimeout(5)
                    with line.makefile("rb") as request:
                        request.readline()
                        request.read(int(parse_headers(request).get("content-length", 0)))
                    answer(line)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(0.2)
        thread = threading.Thread(target=serve, args=(listener,), daemon=True)
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}/vss"
        finally:
            stop.set()
            thread.join(10)
