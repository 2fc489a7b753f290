"""The request-reply transport for pairing new devices, encrypted to the server key in the invitation.

The participants' keys are not known yet, so there is no allow list: anyone with the invitation may connect. The
messages are signed and contain no secrets.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from types import TracebackType
from typing import Self

import zmq

from cluster.errors import ConfigError, PeerError
from cluster.io.transport.admission import Admission
from cluster.io.transport.dialer import Dialer
from cluster.io.transport.messages import send_message, take_message
from cluster.io.transport.profile import (
    COMMON_OPTIONS,
    DIAL_S,
    LARGEST_MESSAGE_S,
    check_endpoint,
    check_libzmq,
    is_onion,
    prepare,
    with_onion_timeout,
)

__all__ = ["PairingListener", "PairingConnection"]

_SERVER_OPTIONS = {
    **COMMON_OPTIONS,
    zmq.SocketOption.CURVE_SERVER: 1,
    zmq.SocketOption.LINGER: 500,
    zmq.SocketOption.RCVHWM: 64,
}
"""The socket options of the pairing server. LINGER lets the last reply go out after the socket is closed."""


ONION_S = 60.0
"""The extra time allowed for finding an onion service and getting its reply."""

_POLL_MS = 100


class PairingListener:
    """The pairing server's listening socket."""

    def __init__(self, bind: str, secret_key: bytes, endpoint: str = "") -> None:
        """Listen at `bind` (`tcp://address:port`), or raise ConfigError. `endpoint` is the address that others use."""
        check_libzmq()
        check_endpoint(bind, listen=True)
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        self._admission = Admission(self._context, self._socket, "admission")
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
        self._admission.close_silent(time.monotonic())
        if not self._socket.poll(wait_ms):
            return
        try:
            parts = take_message(self._socket)
            if len(parts) == 2:
                self._admission.know(int(parts[1].get(zmq.SRCFD)))
                send_message(self._socket, parts[0].bytes, receive(parts[1].bytes))
        except zmq.ZMQError:
            return  # the requester disconnected or is not reading, and will retry

    def close(self) -> None:
        """Close the socket and all connections."""
        if not self._context.closed:
            self._socket.disable_monitor()
            self._socket.close()
            self._context.term()
            self._admission.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class PairingConnection(Dialer):
    """A participant's connection to the pairing server."""

    def __init__(self, endpoint: str, server_key: bytes, own_secret: bytes, socks: str = "") -> None:
        """Start connecting to `tcp://host:port`, whose CURVE key is `server_key`.

        `own_secret` is 32 random bytes. `socks` is the proxy (`host:port`) for onion services, or "" for Tor's
        default.
        """
        super().__init__(endpoint, server_key, own_secret, socks)
        self._extra_timeout_s = ONION_S if is_onion(endpoint) else 0.0

    def ask(self, message: bytes, patience_s: float) -> bytes:
        """Send a request and return the reply.

        Raise PeerError if nothing listens for `patience_s` seconds, or 60 more over Tor. A connection that is being
        made, and a request that is on its way, get the time that a slow link needs.
        """
        self._wait_while(lambda: not self.connected(), patience_s + self._extra_timeout_s)
        self._wait_while(self.is_dialling, DIAL_S - patience_s)
        while take_message(self._socket):
            pass  # it is not the reply to this request
        with suppress(zmq.Again):
            send_message(self._socket, message)
            if (reply := self._await_reply()) is not None:
                return reply
            self._rebuild()  # the connection may be dead, and a late reply must not pass for the next one
        raise PeerError("the pairing server did not answer in time", code="pairing-server-unreachable")

    def _wait_while(self, condition: Callable[[], bool], timeout_s: float) -> None:
        end_s = time.monotonic() + timeout_s
        while condition() and time.monotonic() < end_s:
            self._monitor.poll(_POLL_MS)

    def _await_reply(self) -> bytes | None:
        end_s = time.monotonic() + LARGEST_MESSAGE_S + self._extra_timeout_s
        handshakes = self.handshakes
        while time.monotonic() < end_s:
            if self._socket.poll(_POLL_MS) and (parts := take_message(self._socket)):
                return parts[0].bytes
            if not self.connected() or self.handshakes != handshakes:
                break
        return None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
