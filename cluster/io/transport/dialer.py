"""An outbound CURVE socket that reconnects by itself, and the state of its connection."""

from __future__ import annotations

import secrets
import sys
import time
from collections.abc import Callable
from enum import Enum

import zmq
from nacl.bindings import crypto_scalarmult_base

from cluster.io.transport.messages import take_message
from cluster.io.transport.profile import check_endpoint, check_libzmq, is_onion, prepare_connecting

__all__ = ["Dialer", "LinkState"]

REFUSED_BACKOFF_S = (1.0, 30.0)
"""The initial and maximum delay before reconnecting after the coordinator rejected our key."""

STUCK_AFTER_S = 20.0
"""The idle time after which an unconnected socket is rebuilt. After some errors libzmq silently stops reconnecting."""

ONION_STUCK_AFTER_S = 90.0
"""The idle time after which an unconnected socket to an onion service is rebuilt. Tor may need a minute to find one."""

_EVENTS = (
    zmq.EVENT_CONNECT_DELAYED
    | zmq.EVENT_CONNECT_RETRIED
    | zmq.EVENT_CONNECTED
    | zmq.EVENT_DISCONNECTED
    | zmq.EVENT_CLOSED
    | zmq.EVENT_HANDSHAKE_SUCCEEDED
    | zmq.EVENT_HANDSHAKE_FAILED_AUTH
    | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
    | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
)
_DOWN = frozenset({zmq.EVENT_DISCONNECTED, zmq.EVENT_CLOSED})


class LinkState(Enum):
    """The state of a connection."""

    CONNECTING = "connecting"
    CONNECTED = "connected"
    REFUSED = "refused"


class Dialer:
    """A connection to one listener, which must prove that it has the expected public key."""

    def __init__(
        self,
        endpoint: str,
        server_key: bytes,
        secret_key: bytes,
        socks: str = "",
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Start connecting, without blocking. Raise ConfigError for a malformed endpoint or an old libzmq."""
        check_libzmq()
        if len(server_key) != 32 or len(secret_key) != 32:
            raise ValueError("transport keys must be 32 bytes")
        self._endpoint = check_endpoint(endpoint)
        self._socks = socks
        self._stuck_after_s = ONION_STUCK_AFTER_S if is_onion(endpoint) else STUCK_AFTER_S
        self._server_key = server_key
        self._secret_key = secret_key
        self._public_key = crypto_scalarmult_base(secret_key)
        self._clock = clock
        self.handshakes = 0
        self._refusals = 0
        self._has_failed = False
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._open()

    @property
    def peer(self) -> bytes:
        """The public key that the listener uses to encrypt and authenticate its connections."""
        return self._server_key

    @property
    def state(self) -> LinkState:
        """The current state of the connection."""
        self._watch()
        return self._state

    def connected(self) -> bool:
        """Return True if the handshake is complete and the connection is up."""
        return self.state is LinkState.CONNECTED

    def is_dialling(self) -> bool:
        """Return True during the first attempt to connect or reconnect, which takes seconds on a slow link."""
        return self.state is LinkState.CONNECTING and not self._has_failed

    def pollables(self) -> tuple[zmq.Socket[bytes], ...]:
        """Return the sockets to poll for reading. Reconnecting may replace them, so call this before each poll."""
        return (self._socket, self._monitor)

    def close(self) -> None:
        """Close the connection. Safe to call twice."""
        if not self._context.closed:
            self._close_sockets()
            self._context.destroy(linger=0)

    def _open(self) -> None:
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.DEALER)
        prepare_connecting(self._socket, self._endpoint, self._socks)
        self._socket.setsockopt(zmq.CURVE_SERVERKEY, self._server_key)
        self._socket.setsockopt(zmq.CURVE_SECRETKEY, self._secret_key)
        self._socket.setsockopt(zmq.CURVE_PUBLICKEY, self._public_key)
        self._monitor: zmq.Socket[bytes] = self._socket.get_monitor_socket(_EVENTS)
        self._state = LinkState.CONNECTING
        self._rebuild_at = self._clock() + self._stuck_after_s
        self._socket.connect(self._endpoint)

    def _close_sockets(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close(0)
        self._socket.close(0)

    def _watch(self) -> None:
        """Update the connection state from ZeroMQ's events. Recreate the socket if it stays refused or unconnected."""
        while message := take_message(self._monitor):
            # A zmq_socket_monitor event starts with 16 bits in native byte order. pyzmq's parser would import
            # asyncio.
            self._handle_event(int.from_bytes(message[0].bytes[:2], sys.byteorder))
        if self._state is not LinkState.CONNECTED and self._clock() >= self._rebuild_at:
            self._has_failed = self._state is not LinkState.REFUSED
            self._rebuild()

    def _rebuild(self) -> None:
        self._close_sockets()
        self._open()

    def _handle_event(self, event: int) -> None:
        if event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            # A ZAP 400 is final for this socket: libzmq does not reconnect.
            self._state = LinkState.REFUSED
            self._rebuild_at = self._clock() + self._backoff()
            self._refusals += 1
            return
        if self._state is LinkState.REFUSED:
            return
        if event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            self._state = LinkState.CONNECTED
            self._refusals = 0
            self._has_failed = False
            self.handshakes += 1
        elif event in _DOWN:
            self._has_failed = self._state is LinkState.CONNECTING
            self._state = LinkState.CONNECTING
        elif event == zmq.EVENT_CONNECT_RETRIED and not self.handshakes:
            self._has_failed = True  # a name that does not resolve causes no other event
        self._rebuild_at = self._clock() + self._stuck_after_s

    def _backoff(self) -> float:
        first, most = REFUSED_BACKOFF_S
        longest = min(most, first * float(1 << min(self._refusals, 10)))
        return longest * (0.5 + secrets.randbelow(1000) / 2000)
