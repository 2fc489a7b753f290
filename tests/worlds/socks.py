"""A SOCKS5 proxy on loopback that stands in for Tor: only the proxy can resolve host names."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

CONNECT, NAME = 1, 3


@dataclass
class Proxy:
    """The proxy's state. `leads` maps host names to loopback ports, and `asked` lists the requested targets.

    `streams` has the bytes of each direction of each connection.
    """

    leads: Mapping[str, int]
    listening: socket.socket
    asked: list[str] = field(default_factory=list)
    streams: list[bytearray] = field(default_factory=list)

    @property
    def where(self) -> str:
        host, port = self.listening.getsockname()
        return f"{host}:{port}"

    def serve(self) -> None:
        """Accept connections until the listening socket is closed."""
        while True:
            try:
                caller, _ = self.listening.accept()
            except OSError:
                return
            threading.Thread(target=self._lead, args=(caller,), daemon=True).start()

    def _lead(self, caller: socket.socket) -> None:
        with caller, suppress(OSError, EOFError):
            _, count = _exactly(caller, 2)
            _exactly(caller, count)
            caller.sendall(b"\x05\x00")
            _, command, _, kind = _exactly(caller, 4)
            assert (command, kind) == (CONNECT, NAME), "a name that was looked up elsewhere"
            name = _exactly(caller, _exactly(caller, 1)[0]).decode()
            port = int.from_bytes(_exactly(caller, 2), "big")
            self.asked.append(f"{name}:{port}")
            if name not in self.leads:
                caller.sendall(b"\x05\x04\x00\x01" + bytes(6))  # host unreachable
                return
            with socket.create_connection(("127.0.0.1", self.leads[name])) as target:
                caller.sendall(b"\x05\x00\x00\x01" + bytes(6))
                self.streams += (streams := [bytearray(), bytearray()])
                back = threading.Thread(target=_pass_on, args=(target, caller, streams[0]), daemon=True)
                back.start()
                _pass_on(caller, target, streams[1])
                back.join()


def _exactly(one: socket.socket, count: int) -> bytes:
    found = b""
    while len(found) < count:
        piece = one.recv(count - len(found))
        if not piece:
            raise EOFError
        found += piece
    return found


def _pass_on(source: socket.socket, target: socket.socket, record: bytearray) -> None:
    with suppress(OSError):
        while piece := source.recv(65_536):
            record += piece
            target.sendall(piece)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


@contextmanager
def proxy(leads: Mapping[str, int]) -> Iterator[Proxy]:
    """Run a proxy for the duration of the block. `leads` may be changed while it runs."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        made = Proxy(leads, listening)
        threading.Thread(target=made.serve, daemon=True).start()
        yield made
        with suppress(OSError):
            listening.shutdown(socket.SHUT_RDWR)
