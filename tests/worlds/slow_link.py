"""A TCP proxy on loopback that behaves like a distant, narrow link."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from time import monotonic
from typing import Self

_PIECE_BYTES = 4096

_InFlight = SimpleQueue[tuple[float, bytes]]
"""Pieces with their times of arrival. An empty piece ends the stream."""


class SlowLink:
    """Forwards `port` to `target_port`. The round trip and the rate may be changed while it runs.

    Each direction of each connection has the whole rate, and 0 means no limit. A new connection takes one more round
    trip, as TCP's handshake does. `connections` counts those that reached the target, and `carried_bytes` their data.
    """

    def __init__(
        self, target_port: int, round_trip_s: float = 0.0, bytes_per_s: float = 0.0, *, port: int = 0
    ) -> None:
        self.round_trip_s = round_trip_s
        self.bytes_per_s = bytes_per_s
        self.connections = 0
        self.carried_bytes = 0
        self._target_port = target_port
        self._lost_up_to = 0
        self._closed = threading.Event()
        self._lock = threading.Lock()
        self._sockets: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", port))
        self._listener.settimeout(0.1)
        self.port: int = self._listener.getsockname()[1]
        self.where = f"127.0.0.1:{self.port}"
        self._accepting = _started(self._accept)

    def lose_connections(self) -> None:
        """Let the open connections carry nothing more, not even their end, as a broken Tor circuit may."""
        self._lost_up_to = self.connections

    def close(self) -> None:
        """Stop listening, and end all connections."""
        self._closed.set()
        self._accepting.join()
        self._listener.close()
        for end in tuple(self._sockets):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _accept(self) -> None:
        while not self._closed.is_set():
            try:
                near, _ = self._listener.accept()
            except TimeoutError:
                continue
            try:
                far = socket.create_connection(("127.0.0.1", self._target_port))
            except OSError:
                near.close()
                continue
            self.connections += 1
            self._sockets |= {near, far}
            _started(self._carry, near, far, self.connections)

    def _carry(self, near: socket.socket, far: socket.socket, number: int) -> None:
        threads = []
        with near, far:
            for source, sink in ((near, far), (far, near)):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                pieces: _InFlight = SimpleQueue()
                threads += [_started(self._read, source, pieces), _started(self._write, sink, pieces, number)]
            for thread in threads:
                thread.join()
        self._sockets -= {near, far}

    def _read(self, source: socket.socket, pieces: _InFlight) -> None:
        sent_s = monotonic() + self.round_trip_s
        with suppress(OSError):
            while piece := source.recv(_PIECE_BYTES if self.bytes_per_s else 64 * _PIECE_BYTES):
                with self._lock:
                    self.carried_bytes += len(piece)
                sent_s = max(sent_s, monotonic()) + (len(piece) / self.bytes_per_s if self.bytes_per_s else 0)
                pieces.put((sent_s + self.round_trip_s / 2, piece))
        pieces.put((monotonic() + self.round_trip_s / 2, b""))

    def _write(self, sink: socket.socket, pieces: _InFlight, number: int) -> None:
        with suppress(OSError):
            while True:
                arrives_s, piece = pieces.get()
                if self._closed.wait(max(0.0, arrives_s - monotonic())) or number <= self._lost_up_to:
                    return
                if not piece:
                    sink.shutdown(socket.SHUT_WR)
                    return
                sink.sendall(piece)


def _started(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread
