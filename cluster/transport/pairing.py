"""The line over which devices meet for the first time: question and answer, under a key that the invitation holds.

Nobody's key is known yet, so there is no list of those who may connect: who has the invitation may speak. What is said
is signed, and no secret passes.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from types import TracebackType
from typing import Self

import zmq
from nacl.bindings import crypto_scalarmult_base

from cluster.errors import ConfigError, PeerError
from cluster.transport.profile import (
    COMMON_OPTIONS,
    check_endpoint,
    check_libzmq,
    is_onion,
    patiently,
    prepare,
    prepare_connecting,
)

__all__ = ["PairingListener", "PairingConnection"]

_GATEWAY_OPTIONS = {**COMMON_OPTIONS, zmq.SocketOption.CURVE_SERVER: 1, zmq.SocketOption.LINGER: 500}
"""The last answer, after which the door closes, must still leave."""


ONION_S = 60.0
"""So much longer it may take until an onion service is found and answers."""


class PairingListener:
    """The end that listens."""

    def __init__(self, bind: str, secret_key: bytes, endpoint: str = "") -> None:
        """Listen at `tcp://address:port`, where others reach it as `endpoint`; ConfigError if that cannot be."""
        check_libzmq()
        check_endpoint(bind, listen=True)
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        prepare(self._socket, patiently(_GATEWAY_OPTIONS, endpoint), bind)
        self._socket.setsockopt(zmq.CURVE_SECRETKEY, secret_key)
        try:
            self._socket.bind(bind)
        except zmq.ZMQError as error:
            self.close()
            reason = (error.strerror or "").lower()
            raise ConfigError(
                f"cannot listen at {bind} ({reason}): --listen HOST:PORT names another address or port, and --bind "
                "where to listen if others reach this machine under an address that is not its own"
            ) from None

    def answer(self, receive: Callable[[bytes], bytes], wait_ms: int) -> None:
        """Answer what has come, and wait so long for it at most."""
        if not self._socket.poll(wait_ms):
            return
        try:
            parts = self._socket.recv_multipart(zmq.DONTWAIT)
            if len(parts) == 2:
                self._socket.send_multipart([parts[0], receive(parts[1])], zmq.DONTWAIT)
        except zmq.ZMQError:
            return  # who asked has gone, or does not read: they ask again

    def close(self) -> None:
        """Hang up on everybody."""
        self._socket.close()
        self._context.term()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class PairingConnection:
    """The end that dials."""

    def __init__(self, endpoint: str, server_key: bytes, own_secret: bytes, socks: str = "") -> None:
        """Begin to dial `tcp://host:port`, whose CURVE key this is; `own_secret` are 32 random bytes.

        `socks` is the proxy (`host:port`) that reaches onion services; "" for Tor's own.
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
        self._longer_s = ONION_S if is_onion(endpoint) else 0.0

    def ask(self, message: bytes, patience_s: float) -> bytes:
        """Say something and wait for the answer; PeerError when there is none in time, longer for an onion service."""
        patience_s += self._longer_s
        end = time.monotonic() + patience_s
        while self._socket.poll(0):
            self._socket.recv_multipart()  # an answer that came too late
        if self._socket.poll(int(patience_s * 1000), zmq.POLLOUT):
            self._socket.send(message)
            if self._socket.poll(max(0, int((end - time.monotonic()) * 1000))):
                return self._socket.recv_multipart()[0]
        raise PeerError("nobody answers")

    def close(self) -> None:
        """Hang up."""
        self._socket.close(0)
        self._context.term()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
