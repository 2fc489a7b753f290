"""A listening socket that limits the number and the rate of unauthenticated connections.

The limits apply from `accept` on, before TLS and HTTP, so that an attacker cannot exhaust memory or the file
descriptors that the main transport needs (see `cluster.io.transport.admission`).
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from contextlib import suppress

from cluster.errors import ConfigError
from cluster.io.transport.admission import Waiting, network_of, shut_down_connection
from cluster.io.transport.bucket import Bucket

__all__ = ["Listener", "Strangers"]

BACKLOG = 128

PER_SECOND, AT_ONCE = 50.0, 256.0
"""Rate and burst of new connections from one network. With TLS, each costs the gateway's thread up to 3.5 ms."""

MAX_NETWORKS = 4_096
"""Maximum number of networks whose connection rate is tracked."""


class Strangers:
    """The unauthenticated connections of all listeners of a gateway. Use it only in the gateway's thread."""

    def __init__(self) -> None:
        self._unauthenticated = Waiting()
        self._opened: dict[str, Bucket] = {}
        self.turned_away = 0

    def admit(self, connection: socket.socket) -> socket.socket:
        """Track a new connection, and drop an unauthenticated one if there are too many.

        Raise ConnectionAbortedError if the caller's network exceeds its connection rate.
        """
        network = network_of(connection.fileno()) or ""
        if self._exceeds_rate(network):
            self.turned_away += 1
            connection.close()
            raise ConnectionAbortedError
        tracked = _TrackedSocket(connection, self._unauthenticated.discard)
        self._unauthenticated.add(tracked.fileno(), network)
        surplus = self._unauthenticated.surplus()
        if surplus is not None:
            self.turned_away += 1
            shut_down_connection(surplus)
        return tracked

    def _exceeds_rate(self, network: str) -> bool:
        now = time.monotonic()
        bucket = self._opened.pop(network, None) or Bucket(PER_SECOND, AT_ONCE, now)
        self._opened[network] = bucket  # the most recently used is last
        while len(self._opened) > MAX_NETWORKS:
            del self._opened[next(iter(self._opened))]
        return not bucket.take(1, now)

    def mark_authenticated(self, descriptor: int) -> None:
        """Mark a connection as authenticated, so that it is never dropped to admit another."""
        self._unauthenticated.discard(descriptor)


class Listener(socket.socket):
    """A listening socket of the gateway. Use it only in the gateway's thread."""

    def __init__(self, host: str, port: int, strangers: Strangers) -> None:
        """Bind and listen. Raise ConfigError if that fails."""
        super().__init__(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM)
        self._strangers = strangers
        try:
            self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self.bind((host, port))
            self.listen(BACKLOG)
        except OSError as error:
            self.close()
            reason = (error.strerror or "").lower()
            raise ConfigError(
                f"the gateway cannot listen on {host}:{port}: {reason}", code="cannot-listen"
            ) from None
        self.setblocking(False)

    def accept(self) -> tuple[socket.socket, object]:
        """Accept a connection within the limits. Raise ConnectionAbortedError if it exceeds them."""
        connection, address = super().accept()
        return self._strangers.admit(connection), address


class _TrackedSocket(socket.socket):
    """A socket that calls `on_close` just before it closes, while its descriptor number is still its own."""

    def __init__(self, connection: socket.socket, on_close: Callable[[int], None]) -> None:
        super().__init__(connection.family, connection.type, connection.proto, fileno=connection.detach())
        self._on_close = on_close

    def close(self) -> None:
        """Close the socket. Calling this twice is safe."""
        with suppress(OSError):
            self._on_close(self.fileno())
        super().close()
