"""Limits the number of open connections from unauthenticated peers, and closes connections that stay silent.

libzmq gives each new connection about 20 kB and 15 seconds to authenticate, and does not limit their number.
Thousands of them would exhaust memory or the descriptors that known peers need. Over the limit, the source
address with the most connections loses its oldest one. A handshake on a slow link takes seconds, so a few
connections from an address that a known peer has used are not counted against that address.
"""

from __future__ import annotations

import os
import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv6Address

import zmq

__all__ = ["MAX_UNAUTHENTICATED", "Admission", "Waiting", "shut_down_connection", "network_of"]

MAX_UNAUTHENTICATED = 256
"""The maximum number of open connections on which no known peer has sent a message yet."""

SPARED_CONNECTIONS = 8
"""How many unauthenticated connections are not counted against an address that a known peer has used."""

SPARED_ADDRESSES = 256

SWEEP_EVERY_S = 60.0

SILENT_SWEEPS = 5
"""A connection is closed after this many sweeps without input. TCP cannot see past a proxy such as Tor."""

_WATCHED = zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED | zmq.EVENT_MONITOR_STOPPED
_EVENT = struct.Struct("=Hi")


class Waiting:
    """The unauthenticated connections, indexed by descriptor and by source address in order of arrival."""

    __slots__ = ("_address_of", "_by_address", "_spared")

    def __init__(self) -> None:
        self._address_of: dict[int, str] = {}
        self._by_address: dict[str, dict[int, None]] = {}
        self._spared: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._address_of)

    def add(self, descriptor: int, address: str) -> None:
        """Track a new connection from `address`."""
        self.discard(descriptor)
        self._address_of[descriptor] = address
        self._by_address.setdefault(address, {})[descriptor] = None

    def discard(self, descriptor: int) -> None:
        """Stop tracking a connection that has closed or authenticated."""
        address = self._address_of.pop(descriptor, None)
        if address is None:
            return
        del self._by_address[address][descriptor]
        if not self._by_address[address]:
            del self._by_address[address]

    def authenticate(self, descriptor: int) -> None:
        """Stop tracking a known peer's connection, and spare the next ones from its address."""
        if (address := self._address_of.get(descriptor)) is None:
            return
        self.discard(descriptor)
        self._spared.pop(address, None)
        self._spared[address] = SPARED_CONNECTIONS
        if len(self._spared) > SPARED_ADDRESSES:
            del self._spared[next(iter(self._spared))]

    def surplus(self) -> int | None:
        """Pick a connection to drop if too many are unauthenticated: the busiest address's oldest. Else return None."""
        if len(self._address_of) <= MAX_UNAUTHENTICATED:
            return None
        busiest = max(self._by_address, key=self._counted)
        oldest = next(iter(self._by_address[busiest]))
        self.discard(oldest)
        return oldest

    def _counted(self, address: str) -> int:
        return len(self._by_address[address]) - self._spared.get(address, 0)


class Admission:
    """Limits the unauthenticated connections of one listening socket, in a thread that tracks their descriptors."""

    def __init__(
        self, context: zmq.Context[zmq.Socket[bytes]], watched: zmq.Socket[bytes], name: str
    ) -> None:
        """Track connections to `watched`, which must not be bound yet. `name` must be unique in `context`."""
        self.turned_away = 0
        self._lock = threading.Lock()
        self._waiting = Waiting()
        self._silent_sweeps: dict[int, int] = {}
        self._sweep_at_s = 0.0
        address = f"inproc://{name}"
        watched.monitor(address, _WATCHED)
        self._events = context.socket(zmq.PAIR)
        self._events.setsockopt(zmq.LINGER, 0)
        self._events.setsockopt(zmq.RCVHWM, 0)  # a full queue would block libzmq's I/O thread
        self._events.connect(address)
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    @property
    def unknown(self) -> int:
        """The number of unauthenticated connections."""
        with self._lock:
            return len(self._waiting)

    def know(self, descriptor: int) -> None:
        """Note input from a known peer. Its connection is then never dropped to admit new ones."""
        with self._lock:
            self._waiting.authenticate(descriptor)
            if descriptor in self._silent_sweeps:
                self._silent_sweeps[descriptor] = 0

    def close_silent(self, now_s: float) -> None:
        """Close the connections for which `know` has long not been called. Call this after reading the socket."""
        if now_s < self._sweep_at_s:
            return
        self._sweep_at_s = now_s + SWEEP_EVERY_S
        with self._lock:
            for descriptor in self._silent_sweeps:
                self._silent_sweeps[descriptor] += 1
                if self._silent_sweeps[descriptor] == SILENT_SWEEPS:
                    shut_down_connection(descriptor)

    def join(self) -> None:
        """Wait for the thread, which exits when the context is terminated."""
        self._thread.join(5)

    def _run(self) -> None:
        with self._events as events:
            while True:
                try:
                    self._handle_event(*_EVENT.unpack(events.recv_multipart()[0]))
                except zmq.ContextTerminated:
                    return
                except (zmq.ZMQError, struct.error):
                    continue

    def _handle_event(self, event: int, descriptor: int) -> None:
        address = network_of(descriptor) if event == zmq.EVENT_ACCEPTED else None
        with self._lock:
            if address is None:
                self._waiting.discard(descriptor)
                self._silent_sweeps.pop(descriptor, None)
            else:
                self._silent_sweeps[descriptor] = 0
                self._waiting.add(descriptor, address)
            surplus = self._waiting.surplus()
        if surplus is not None:
            self.turned_away += 1
            shut_down_connection(surplus)


def shut_down_connection(descriptor: int) -> None:
    """Shut down a connection by its descriptor. libzmq notices and closes the descriptor."""
    with suppress(OSError), _borrowed(descriptor) as connection:
        connection.shutdown(socket.SHUT_RDWR)


def network_of(descriptor: int) -> str | None:
    """Return a connection's IPv4 source address or IPv6 /64 prefix, or None if it has already closed."""
    try:
        with _borrowed(descriptor) as connection:
            host = str(connection.getpeername()[0])
            is_ipv6 = connection.family == socket.AF_INET6
    except OSError:
        return None
    return IPv6Address(host.partition("%")[0]).packed[:8].hex() if is_ipv6 else host


@contextmanager
def _borrowed(descriptor: int) -> Iterator[socket.socket]:
    """Yield a duplicate of one of libzmq's sockets. Raise OSError if the descriptor is no longer an IP socket.

    The descriptor may have just been closed and reused. At worst, an honest peer has to reconnect.
    """
    with socket.socket(fileno=os.dup(descriptor)) as connection:
        if connection.family not in {socket.AF_INET, socket.AF_INET6}:
            raise OSError
        yield connection
