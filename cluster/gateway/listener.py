"""Where strangers stand until the door knows them: a listening socket that lets only so many wait.

It counts from the first packet on, before TLS and HTTP, so that nobody fills memory or uses up the descriptors that
the ordinary line needs (`cluster.transport.admission`).
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from contextlib import suppress

from cluster.errors import ConfigError
from cluster.transport.admission import Waiting, hang_up, network_of
from cluster.transport.bucket import Bucket

__all__ = ["Listener"]

BACKLOG = 128

PER_SECOND, AT_ONCE = 50.0, 256.0
"""So many connections one network address may open: each costs half a millisecond, which others wait for."""

MOST_NETWORKS = 4_096
"""Of so many addresses is known how many they opened lately."""


class Listener(socket.socket):
    """Listens; everything here happens in the door's own thread."""

    def __init__(self, host: str, port: int) -> None:
        """ConfigError when it cannot listen there."""
        super().__init__(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM)
        self._strangers = Waiting()
        self._opened: dict[str, Bucket] = {}
        self.turned_away = 0
        try:
            self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self.bind((host, port))
            self.listen(BACKLOG)
        except OSError as error:
            self.close()
            reason = (error.strerror or "").lower()
            raise ConfigError(f"the door cannot listen at {host}:{port}: {reason}") from None
        self.setblocking(False)

    def accept(self) -> tuple[socket.socket, object]:
        """Let one more in, and show the door to another where too many stand; ConnectionAbortedError: to this one."""
        connection, address = super().accept()
        network = network_of(connection.fileno()) or ""
        if self._is_too_quick(network):
            self.turned_away += 1
            connection.close()
            raise ConnectionAbortedError
        guest = _Guest(connection, self._strangers.discard)
        self._strangers.add(guest.fileno(), network)
        surplus = self._strangers.surplus()
        if surplus is not None:
            self.turned_away += 1
            hang_up(surplus)
        return guest, address

    def _is_too_quick(self, network: str) -> bool:
        now = time.monotonic()
        bucket = self._opened.pop(network, None) or Bucket(PER_SECOND, AT_ONCE, now)
        self._opened[network] = bucket  # the newest last
        while len(self._opened) > MOST_NETWORKS:
            del self._opened[next(iter(self._opened))]
        if bucket.refill(now) < 1:
            return True
        bucket.spend(1)
        return False

    def know(self, descriptor: int) -> None:
        """The caller on this connection has shown who they are: it stays."""
        self._strangers.discard(descriptor)


class _Guest(socket.socket):
    """A connection that says when it ends: its descriptor may be another's the next moment."""

    def __init__(self, connection: socket.socket, gone: Callable[[int], None]) -> None:
        super().__init__(connection.family, connection.type, connection.proto, fileno=connection.detach())
        self._gone = gone

    def close(self) -> None:
        """Close it; harmless twice."""
        with suppress(OSError):
            self._gone(self.fileno())
        super().close()
