"""Connection authentication: the set of allowed transport keys, and the ZAP handler that consults it.

pyzmq's asyncio handler dies on its first exception, after which nobody can connect, so this module has its own.
It runs in its own thread on a ROUTER socket, which, unlike a REP socket, cannot be desynchronized by a
malformed request.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping

import zmq

from cluster.io.transport.profile import ZAP_DOMAIN

__all__ = ["AllowSet", "ZapHandler"]

_ADDRESS = "inproc://zeromq.zap.01"
_KEY_BYTES = 32


class AllowSet:
    """The thread-safe set of transport keys that may connect, each with a display label."""

    __slots__ = ("_clock", "_labels", "_barred_until", "_lock")

    def __init__(self, allowed: Mapping[bytes, str], clock: Callable[[], float] = time.monotonic) -> None:
        self._lock = threading.Lock()
        self._clock = clock
        self._barred_until: dict[bytes, float] = {}
        self._labels: dict[bytes, str] = {}
        for key, label in allowed.items():
            self.add(key, label)

    def __contains__(self, key: bytes) -> bool:
        with self._lock:
            return key in self._labels

    def add(self, key: bytes, label: str) -> None:
        """Allow a key. Raise ValueError unless it is 32 bytes."""
        if len(key) != _KEY_BYTES:
            raise ValueError("a transport key must be 32 bytes")
        with self._lock:
            self._labels[key] = label

    def discard(self, key: bytes) -> None:
        """Revoke a key. The listener also drops messages on the key's open connections."""
        with self._lock:
            self._labels.pop(key, None)

    def put_off(self, key: bytes, seconds: float) -> None:
        """Refuse new connections from a key for `seconds`. The key's open connections are not closed."""
        with self._lock:
            self._barred_until[key] = self._clock() + seconds

    def is_put_off(self, key: bytes) -> bool:
        """Return True if the key is temporarily barred from connecting."""
        with self._lock:
            if self._barred_until.get(key, 0.0) > self._clock():
                return True
            self._barred_until.pop(key, None)
            return False

    def label(self, key: bytes) -> str:
        """Return the key's display label, or a short hex label if the key is unknown."""
        with self._lock:
            return self._labels.get(key, f"unknown peer {key.hex()[:8]}")


class ZapHandler:
    """A thread that tells libzmq whether to accept each new connection, by checking the peer's public key."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], allowed: AllowSet) -> None:
        self._allowed = allowed
        self.accepted = 0
        self.refused = 0
        self.malformed = 0
        self._socket = context.socket(zmq.ROUTER)
        self._socket.setsockopt(zmq.LINGER, 0)
        self._socket.bind(_ADDRESS)
        self._thread = threading.Thread(target=self._run, name="zap", daemon=True)
        self._thread.start()

    def join(self) -> None:
        """Wait for the thread, which exits when the context is terminated."""
        self._thread.join(5)

    def _run(self) -> None:
        with self._socket as socket:
            while True:
                try:
                    self._answer(socket, socket.recv_multipart())
                except zmq.ContextTerminated:
                    return
                except zmq.ZMQError:
                    continue

    def _answer(self, socket: zmq.Socket[bytes], request: list[bytes]) -> None:
        """Answer one authentication request. Errors are swallowed, since nobody could connect if the thread died."""
        try:
            reply = self._reply(request)
            if reply is None:
                self.malformed += 1
            else:
                socket.send_multipart(reply, zmq.DONTWAIT)
        except zmq.ContextTerminated:
            raise
        except Exception:
            self.malformed += 1

    def _reply(self, request: list[bytes]) -> list[bytes] | None:
        """Return the reply that accepts or rejects a connection (ZeroMQ RFC 27), or None for a malformed request."""
        if len(request) < 8 or request[1] != b"":
            return None
        envelope, (version, request_id, domain, _, _, mechanism), credentials = (
            request[:2],
            request[2:8],
            request[8:],
        )
        known = (
            (version, domain, mechanism) == (b"1.0", ZAP_DOMAIN, b"CURVE")
            and len(credentials) == 1
            and credentials[0] in self._allowed
        )
        if known and self._allowed.is_put_off(credentials[0]):
            # Unlike 400, status 300 is temporary, so libzmq reconnects by itself.
            return [*envelope, b"1.0", request_id, b"300", b"later", b"", b""]
        if known:
            self.accepted += 1
            return [*envelope, b"1.0", request_id, b"200", b"OK", credentials[0].hex().encode(), b""]
        self.refused += 1
        return [*envelope, b"1.0", request_id, b"400", b"unknown key", b"", b""]
