"""The outbound connection from a node or client to one coordinator."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress

import zmq

from cluster.io.transport.bucket import DEFAULT_ALLOWANCE, Allowance, PeerBuckets
from cluster.io.transport.dialer import Dialer, LinkState
from cluster.io.transport.frames import PROBE, Frame, check_size, is_probe, split_frames
from cluster.io.transport.messages import send_message, take_message

__all__ = ["LinkState", "NodeEndpoint"]

RECEIVE_AT_ONCE = 256
"""The maximum number of messages per `receive` call, so that a flood cannot starve the caller's other work."""

CHECK_EVERY_S = 15.0
"""The interval between checks of a connection. It gets a probe unless it has carried something in each direction."""

SILENT_CHECKS = 3
"""The connection is replaced after this many checks in a row without input. TCP cannot see past a proxy such as Tor.

The first probe thus has two intervals, which is more than the largest message takes. Checks are counted instead of
seconds, so that the time in which this process was busy or suspended is not held against the peer.
"""


class NodeEndpoint(Dialer):
    """A self-reconnecting connection to one coordinator, which must prove that it has the expected public key."""

    def __init__(
        self,
        endpoint: str,
        server_key: bytes,
        secret_key: bytes,
        *,
        socks: str = "",
        allowance: Allowance = DEFAULT_ALLOWANCE,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Start connecting, without blocking.

        Args:
            endpoint: `tcp://host:port` of the coordinator.
            server_key: the coordinator's transport key, 32 bytes.
            secret_key: our secret transport key, 32 bytes.
            socks: `host:port` of the SOCKS5 proxy for onion services, or "" for Tor's default.
            allowance: the rate limit for messages from the coordinator.
            clock: returns seconds on a monotonic clock.

        Raises:
            ConfigError: the endpoint is malformed, or libzmq is too old.
            ValueError: a key is not 32 bytes.
        """
        super().__init__(endpoint, server_key, secret_key, socks, clock)
        self._buckets = PeerBuckets(allowance, clock())
        self.dropped = 0
        self._silent_checks = 0
        self._has_received = self._has_sent = False
        self._check_at = clock() + CHECK_EVERY_S

    def receive(self) -> list[Frame]:
        """Return the received messages without blocking. Malformed and over-limit ones are counted in `dropped`."""
        self._watch()
        frames: list[Frame] = []
        for _ in range(RECEIVE_AT_ONCE):
            parts = take_message(self._socket)
            if not parts:
                break
            self._has_received = True
            is_allowed = self._buckets.admit(sum(map(len, parts)), self._clock())
            if is_allowed and (frame := split_frames(self._server_key, parts)) is not None:
                frames.append(frame)
            elif not is_probe(parts):
                self.dropped += 1
        if self._state is LinkState.CONNECTED and self._clock() >= self._check_at:
            self._check_silence()
        return frames

    def send(self, letter: bytes, signature: bytes) -> bool:
        """Queue a message without blocking. Return False if the connection is down or its queue is full.

        Raises:
            Oversize: the message exceeds the size limit.
        """
        check_size(letter, signature)
        self._watch()
        try:
            send_message(self._socket, letter + signature)
        except zmq.Again:
            return False
        self._has_sent = True
        return True

    def _check_silence(self) -> None:
        self._silent_checks = 0 if self._has_received else self._silent_checks + 1
        if self._silent_checks >= SILENT_CHECKS:
            self._rebuild()
        elif not (self._has_received and self._has_sent):
            with suppress(zmq.Again):
                send_message(self._socket, PROBE)
        self._begin_interval()

    def _begin_interval(self) -> None:
        self._has_received = self._has_sent = False
        self._check_at = self._clock() + CHECK_EVERY_S

    def _handle_event(self, event: int) -> None:
        super()._handle_event(event)
        self._silent_checks = 0
        self._begin_interval()
