"""The listening socket of a coordinator, or of a channel wallet's member, to which known parties connect.

libzmq never closes the connection of a revoked key, so such a peer stays connected and is ignored. A client's
commands and its service share one key, so each of their processes picks out its own replies.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass

import zmq
from nacl.bindings import crypto_scalarmult_base

from cluster.errors import ConfigError
from cluster.io.transport.admission import Admission, shut_down_connection
from cluster.io.transport.bucket import DEFAULT_ALLOWANCE, Allowance, PeerBuckets
from cluster.io.transport.connector import RECEIVE_AT_ONCE
from cluster.io.transport.frames import PROBE, Frame, check_size, is_probe, split_frames
from cluster.io.transport.messages import send_message, take_message
from cluster.io.transport.profile import (
    ROUTER_OPTIONS,
    check_endpoint,
    check_libzmq,
    prepare,
    with_onion_timeout,
)
from cluster.io.transport.selfcheck import check_admission
from cluster.io.transport.zap import AllowSet, ZapHandler

__all__ = ["CoordinatorEndpoint", "Counters"]

ROUTES_PER_PEER = 4
"""The number of connections per transport key that `send` tries, newest first."""

ROUTES_PER_SHARED_KEY = 32
"""The number of connections of one client that each get every message, since its commands run at the same time."""

FLOODER_WAITS_S = 10.0
"""How long a flooding peer is barred from reconnecting."""


@dataclass(slots=True)
class Counters:
    """Traffic counters: messages received, dropped (by reason) and not sent, and peers barred for flooding."""

    received: int = 0
    malformed: int = 0
    strangers: int = 0
    flooded: int = 0
    put_off: int = 0
    unsent: int = 0


class CoordinatorEndpoint:
    """The coordinator's listening socket, which talks only to peers whose public keys are allowed.

    A peer is identified by the key that its connection authenticated with (ZeroMQ's User-Id), never by its
    routing id. The key is checked again for every message, because revoking a key does not close its
    connections.
    """

    def __init__(
        self,
        bind: str,
        secret_key: bytes,
        allowed: Mapping[bytes, str],
        *,
        endpoint: str = "",
        shared: Collection[bytes] = (),
        allowance: Allowance = DEFAULT_ALLOWANCE,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Start listening, and check with test connections that only known keys are admitted.

        Args:
            bind: `tcp://address:port`. The port may be `*`.
            secret_key: our secret transport key, 32 bytes.
            allowed: the 32-byte transport keys that may connect, each with a display label.
            endpoint: the public endpoint, if it differs from `bind`. An onion service gets a longer handshake timeout.
            shared: the transport keys that several processes may use at once.
            allowance: the rate limit for each peer.
            clock: returns seconds on a monotonic clock.

        Raises:
            ConfigError: binding failed, libzmq is too old, or the self-check failed.
        """
        check_libzmq()
        check_endpoint(bind, listen=True)
        self.counters = Counters()
        self.public_key = crypto_scalarmult_base(secret_key)
        self._allowed = AllowSet(allowed, clock)
        self._shared = frozenset(shared)
        self._allowance = allowance
        self._clock = clock
        self._routes: dict[bytes, list[bytes]] = {}
        self._buckets: dict[bytes, PeerBuckets] = {}
        self._disconnected: set[int] = set()
        self._waiting: deque[Frame] = deque()
        # Use a separate context, because a ZAP handler serves all sockets of its context.
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._zap = ZapHandler(self._context, self._allowed)
        self._socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        self._admission = Admission(self._context, self._socket, "admission")
        try:
            self._listen(bind, secret_key, endpoint)
            self._waiting.extend(check_admission(self))
            self.counters = Counters()
        except BaseException:
            self.close()
            raise

    def _listen(self, bind: str, secret_key: bytes, endpoint: str) -> None:
        prepare(self._socket, with_onion_timeout(ROUTER_OPTIONS, endpoint), bind)
        self._socket.setsockopt(zmq.CURVE_SECRETKEY, secret_key)
        try:
            self._socket.bind(bind)
        except zmq.ZMQError as error:
            raise ConfigError(
                f"cannot listen at {bind}: {(error.strerror or '').lower()}", code="cannot-listen"
            ) from None
        self.address = self._socket.getsockopt_string(zmq.LAST_ENDPOINT).rstrip("\0")

    def allow(self, key: bytes, label: str) -> None:
        """Allow this transport key to connect."""
        self._allowed.add(key, label)

    def revoke(self, key: bytes) -> None:
        """Revoke a transport key. Messages on its open connections are dropped too."""
        self._allowed.discard(key)
        self._routes.pop(key, None)
        self._buckets.pop(key, None)

    def label(self, key: bytes) -> str:
        """Return the display label of a transport key."""
        return self._allowed.label(key)

    def pollables(self) -> tuple[zmq.Socket[bytes], ...]:
        """Return the sockets to poll for reading."""
        return (self._socket,)

    def receive(self) -> list[Frame]:
        """Return the received messages without blocking. Dropped messages are counted in `counters`."""
        frames = list(self._waiting)
        self._waiting.clear()
        for _ in range(RECEIVE_AT_ONCE):
            try:
                parts = take_message(self._socket)
            except zmq.ZMQError:
                self.counters.malformed += 1
                continue
            if not parts:
                break
            frame = self._admit(parts)
            if frame is not None:
                frames.append(frame)
        self._admission.close_silent(self._clock())
        return frames

    def send(self, peer: bytes, letter: bytes, signature: bytes, *, to_all: bool = False) -> bool:
        """Queue a message on the peer's newest connection, without blocking.

        With `to_all`, or for a shared key, it goes to all of the peer's connections.
        Return False if the peer is not connected, is revoked, or has a full queue.

        Raises:
            Oversize: the message exceeds the size limit.
        """
        check_size(letter, signature)
        is_sent = False
        for route in tuple(self._routes.get(peer, ())) if peer in self._allowed else ():
            try:
                send_message(self._socket, route, letter + signature)
                is_sent = True
            except zmq.Again:
                pass
            except zmq.ZMQError:
                # EHOSTUNREACH (ROUTER_MANDATORY): this connection has closed, but an older one may still be
                # open.
                self._routes[peer].remove(route)
                continue
            if not to_all and peer not in self._shared:
                break
        self.counters.unsent += not is_sent
        return is_sent

    def close(self) -> None:
        """Close the socket and all connections. Safe to call twice."""
        if not self._context.closed:
            self._socket.disable_monitor()
            self._socket.close(0)
            self._context.term()
            self._zap.join()
            self._admission.join()

    def _admit(self, parts: list[zmq.Frame]) -> Frame | None:
        """Check a message's sender, rate and framing. Return the message, or None if it is dropped."""
        peer = _peer_of(parts[-1])
        if peer is None or peer not in self._allowed:
            self.counters.strangers += 1
            return None
        now = self._clock()
        buckets = self._buckets.get(peer)
        if buckets is None:
            buckets = self._buckets[peer] = PeerBuckets(self._allowance, now)
        if not buckets.admit(sum(map(len, parts)), now):
            self.counters.flooded += 1
            if buckets.floods:
                self._bar_flooder(peer, int(parts[-1].get(zmq.SRCFD)))
            return None
        self._admission.know(int(parts[-1].get(zmq.SRCFD)))
        if is_probe(parts[1:]):
            with suppress(zmq.ZMQError):  # the connection has closed, or has enough on its way
                send_message(self._socket, parts[0].bytes, PROBE)
            return None
        frame = split_frames(peer, parts[1:])
        if frame is None:
            self.counters.malformed += 1
            return None
        self._store_route(peer, parts[0].bytes)
        self.counters.received += 1
        return frame

    def _bar_flooder(self, peer: bytes, descriptor: int) -> None:
        """Disconnect a flooding peer and bar it for a while, since even reading its messages slows other peers."""
        if not self._allowed.is_put_off(peer):
            self.counters.put_off += 1
            self._disconnected.clear()
            self._allowed.put_off(peer, FLOODER_WAITS_S)
        if descriptor not in self._disconnected:  # messages read before the disconnect may still be queued
            self._disconnected.add(descriptor)
            shut_down_connection(descriptor)

    def _store_route(self, peer: bytes, route: bytes) -> None:
        routes = self._routes.setdefault(peer, [])
        if routes[:1] == [route]:
            return
        routes[:] = [route, *(other for other in routes if other != route)]
        del routes[ROUTES_PER_SHARED_KEY if peer in self._shared else ROUTES_PER_PEER :]


def _peer_of(part: zmq.Frame) -> bytes | None:
    """Return the public key with which the sender of this frame authenticated its connection, or None."""
    try:
        peer = bytes.fromhex(str(part.get("User-Id")))
    except (zmq.ZMQError, ValueError, KeyError):
        return None
    return peer if len(peer) == 32 else None
