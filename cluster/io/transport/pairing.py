"""The request-reply transport for pairing new devices, encrypted to the server key in the invitation.

The participants' keys are not known yet, so there is no allow list: anyone with the invitation may connect. The
messages are signed and contain no secrets.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from types import TracebackType
from typing import Self

import zmq
from nacl.bindings import crypto_scalarmult_base

from cluster.errors import ConfigError, PeerError
from cluster.io.transport.profile import (
    COMMON_OPTIONS,
    check_endpoint,
    check_libzmq,
    is_onion,
    prepare,
    prepare_connecting,
    with_onion_timeout,
)

__all__ = ["PairingListener", "PairingConnection"]

_SERVER_OPTIONS = {**COMMON_OPTIONS, zmq.SocketOption.CURVE_SERVER: 1, zmq.SocketOption.LINGER: 500}
"""The socket options of the pairing server. LINGER lets the last reply go out after the socket is closed."""


ONION_S = 60.0
"""The extra time allowed for finding an onion service and getting its reply."""


class PairingListener:
    """The pairing server's listening socket."""

    def __init__(self, bind: str, secret_key: bytes, endpoint: str = "") -> None:
        """Listen at `bind` (`tcp://address:port`), or raise ConfigError. `endpoint` is the address that others use."""
        check_libzmq()
        check_endpoint(bind, listen=True)
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        prepare(self._socket, with_onion_timeout(_SERVER_OPTIONS, endpoint), bind)
        self._socket.setsockopt(zmq.CURVE_SECRETKEY, secret_key)
        try:
            self._socket.bind(bind)
        except zmq.ZMQError as error:
            self.close()
            reason = (error.strerror or "").lower()
            raise ConfigError(
                f"cannot listen at {bind} ({reason}); choose another address or port with --listen HOST:PORT, or use "
                "--bind if others reach this machine at an address that is not its own",
                code="cannot-listen",
            ) from None

    def answer(self, receive: Callable[[bytes], bytes], wait_ms: int) -> None:
        """Wait up to `wait_ms` for one request, and reply with the result of `receive`."""
        if not self._socket.poll(wait_ms):
            return
        try:
            parts = self._socket.recv_multipart(zmq.DONTWAIT)
            if len(parts) == 2:
                self._socket.send_multipart([parts[0], receive(parts[1])], zmq.DONTWAIT)
        except zmq.ZMQError:
            return  # the requester disconnected or is not reading, and will retry

    def close(self) -> None:
        """Close the socket and all connections."""
        self._socket.close()
        self._context.term()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class PairingConnection:
    """A participant's connection to the pairing server."""

    def __init__(self, endpoint: str, server_key: bytes, own_secret: bytes, socks: str = "") -> None:
        """Start connecting to `tcp://host:port`, whose CURVE key is `server_key`.

        `own_secret` is 32 random bytes. `socks` is the proxy (`host:port`) for onion services, or "" for Tor's
        default.
        """
        check_libzmq()
        check_endpoint(endpoint)
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.DEALER)
        prepare_connecting(self._socket, endpoint, socks)
        self._socket.setsockopt(zmq.CURVE_SERVERKEY, server_key)
        self._socket.setsockopt(zmq.CURVE_SECRETKEY, own_secret)
        self._socket.setsockopt(zmq.CURVE_PUBLICKEY, crypto_scalarmult_base(own_secret))
        self._socket.connect(endpoint)
        self._extra_timeout_s = ONION_S if is_onion(endpoint) else 0.0

    def ask(self, message: bytes, patience_s: float) -> bytes:
        """Send a request and return the reply. Raise PeerError after `patience_s` seconds, or 60 more over Tor."""
        patience_s += self._extra_timeout_s
        end = time.monotonic() + patience_s
        while self._socket.poll(0):
            self._socket.recv_multipart()  # discard a late reply to an earlier request
        if self._socket.poll(int(patience_s * 1000), zmq.POLLOUT):
            self._socket.send(message)
            if self._socket.poll(max(0, int((end - time.monotonic()) * 1000))):
                return self._socket.recv_multipart()[0]
        raise PeerError("the pairing server did not answer in time", code="pairing-server-unreachable")

    def close(self) -> None:
        """Close the connection."""
        self._socket.close(0)
        self._context.term()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
