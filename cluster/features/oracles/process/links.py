"""A coordinator's connections to the standalone oracles in its config.yaml. Nothing here blocks or trusts them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from urllib.parse import urlsplit

import zmq
from msgspec.structs import replace

from chain.connector import Connector
from cluster.coordinator.coordinator import Coordinator
from cluster.features.oracles.coordinator import router_of
from cluster.features.oracles.process.wire import WireQuery, read_reply, write_query
from cluster.io.transport import Arrived, Bucket
from cluster.io.transport.messages import send_message, take_message
from cluster.io.transport.profile import KEEPALIVE_OPTIONS, prepare
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
from cluster.protocol.oracles.attestations import verify_attested

MAX_OPEN = 16
"""The most queries that await one oracle's reply. Further ones are dropped, and the nodes ask again."""

MAX_OPEN_PER_ASKER = 6

PATIENCE_S = 20.0
"""How long an oracle may take to connect or to reply before it gets a new connection. A proxy triples it."""

RECONNECT_S = 2
"""The pause before a new connection, which also limits the work that a misbehaving oracle can cause."""

LONGEST_RECONNECT_S = 16
"""The pause doubles up to this with each connection that ends without a valid answer."""

_ASKER_PER_SECOND, _ASKER_AT_ONCE, _QUERY_COST = 500, 1_500, 25
"""One asker's share, in blocks, of what an oracle allows this coordinator's address."""

_READS_AT_ONCE = 128

_OPTIONS = {
    zmq.SocketOption.SNDHWM: 4 * MAX_OPEN,
    zmq.SocketOption.RCVHWM: 64,
    zmq.SocketOption.LINGER: 0,
    zmq.SocketOption.RECONNECT_IVL: 200,
    zmq.SocketOption.RECONNECT_IVL_MAX: 5_000,
    zmq.SocketOption.CONNECT_TIMEOUT: 5_000,
    **KEEPALIVE_OPTIONS,
}


class OracleLinks:
    """Asks every standalone oracle, and returns at most one answer of each to a query.

    It has the methods of `Links` only so that an answer wakes the event loop.
    """

    def __init__(
        self, endpoints: Sequence[str], socks: str = "", clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Start connecting. `socks` is the proxy in config.yaml, which applies as it does to chain backends."""
        self._clock = clock
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._links = [_Link(self._context, endpoint, Connector(socks), clock()) for endpoint in endpoints]
        self._askers: dict[bytes, Bucket] = {}

    def ask(self, query: AttestationsQuery) -> None:
        """Pass a member's query to the oracles that are connected."""
        now_s, cost = self._clock(), _QUERY_COST + query.count
        bucket = self._askers.setdefault(query.asker, Bucket(_ASKER_PER_SECOND, _ASKER_AT_ONCE, now_s))
        if bucket.take(cost, now_s):
            for link in self._links:
                link.ask(query, now_s)

    def answers(self) -> list[AttestationsAnswer]:
        """Return the answers that have arrived, and reconnect where that is due. Call this at every turn."""
        now_s = self._clock()
        return [answer for link in self._links for answer in link.answers(now_s)]

    def deliver(self, coordinator: Coordinator, do: Callable[[Callable[[Now, bytes], Step]], object]) -> None:
        """Have the coordinator pass each new answer to its asker. `do` is `Driver.do`."""
        for answer in self.answers():
            do(partial(coordinator.visited, partial(router_of(coordinator).deliver, Topic(), answer)))

    def status(self) -> list[dict[str, object]]:
        """Return the field `oracle_links` of the coordinator's status."""
        return [link.status(self._clock()) for link in self._links]

    def pollables(self) -> list[zmq.Socket[bytes]]:
        """Return the sockets that become readable when an answer arrives."""
        return [link.socket for link in self._links if link.socket is not None]

    def receive(self) -> list[Arrived]:
        """Return no messages: no member is connected here."""
        return []

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Return False: no member is connected here."""
        return False

    def close(self) -> None:
        """Close all connections. Safe to call twice."""
        self._context.destroy(linger=0)


class _Link:
    """The connection to one oracle. It is closed at the first thing that an honest oracle would not send."""

    def __init__(
        self, context: zmq.Context[zmq.Socket[bytes]], endpoint: str, connector: Connector, now_s: float
    ) -> None:
        host = urlsplit(endpoint).hostname or ""
        self._context, self._endpoint, self._proxy = context, endpoint, connector.proxy_for(host)
        self._patience_s = connector.timeout_s(host, PATIENCE_S)
        self.socket: zmq.Socket[bytes] | None = None
        self._peer = self._buffer = b""
        """The routing id, which is empty until the connection is up, and the start of an incomplete reply."""
        self._open: dict[int, tuple[AttestationsQuery, float]] = {}
        self._number = 0
        self._backoff = Backoff(1_000 * RECONNECT_S, 1_000 * LONGEST_RECONNECT_S)
        self._answered_s: float | None = None
        self._trouble = "not connected"
        self._connect(now_s)

    def ask(self, query: AttestationsQuery, now_s: float) -> None:
        own = sum(asked.asker == query.asker for asked, _ in self._open.values())
        if self.socket is None or not self._peer or len(self._open) >= MAX_OPEN or own >= MAX_OPEN_PER_ASKER:
            return
        self._number = (self._number + 1) % 2**16
        data = write_query(WireQuery(self._number, query.first, query.count))
        try:
            send_message(self.socket, self._peer, data)
        except zmq.ZMQError:
            self._drop("the connection was lost", now_s)
        else:
            self._open[self._number] = query, now_s

    def answers(self, now_s: float) -> Iterator[AttestationsAnswer]:
        try:
            yield from self._read(now_s)
        except ValueError as error:
            self._drop(f"it sent {error}; is it an oracle?", now_s)
        if self._open and now_s - next(iter(self._open.values()))[1] > self._patience_s:
            self._drop("it does not reply", now_s)
        if not self._peer and now_s >= self._connect_s:
            self._connect(now_s)

    def status(self, now_s: float) -> dict[str, object]:
        age_ms = None if self._answered_s is None else int(1000 * (now_s - self._answered_s))
        return {"address": self._endpoint, "answered_ms": age_ms, "trouble": self._trouble}

    def _read(self, now_s: float) -> Iterator[AttestationsAnswer]:
        for _ in range(_READS_AT_ONCE):
            if self.socket is None or not (frames := take_message(self.socket)):
                return
            if data := frames[1].bytes:
                yield from self._parse(data, now_s)
            elif self._peer:  # an empty frame reports a new or a closed connection
                self._drop("the connection was lost", now_s)
            else:
                self._peer, self._trouble = frames[0].bytes, ""

    def _parse(self, data: bytes, now_s: float) -> Iterator[AttestationsAnswer]:
        self._buffer += data
        while self._open and (reply := read_reply(self._buffer)) is not None:
            number, answer, self._buffer = reply
            if number not in self._open:
                raise ValueError("a reply to no query")
            query, _ = self._open.pop(number)
            if answer is None:
                self._trouble = "it is silent or busy; run `assent status` there"
                continue
            if len(answer.blocks) > query.count or verify_attested(answer.key, answer.tip) is None:
                raise ValueError("an invalid answer")
            self._answered_s, self._trouble = now_s, ""
            self._backoff.reset()
            if answer.key in query.keys:
                yield replace(answer, asker=query.asker)
        if self._buffer and not self._open:
            raise ValueError("a reply to no query")

    def _connect(self, now_s: float) -> None:
        """Replace the socket. libzmq retries a refused connection by itself, but gives up after some errors."""
        self._close()
        self.socket = self._context.socket(zmq.STREAM)
        proxy = {zmq.SocketOption.SOCKS_PROXY: self._proxy.encode()} if self._proxy else {}
        prepare(self.socket, {**_OPTIONS, **proxy}, self._proxy or self._endpoint)
        self.socket.connect(self._endpoint)
        self._connect_s = now_s + self._patience_s

    def _drop(self, trouble: str, now_s: float) -> None:
        self._close()
        self._trouble, self._connect_s = trouble, now_s + self._backoff.next_pause_ms() / 1_000

    def _close(self) -> None:
        if self.socket is not None:
            self.socket.close(0)
        self.socket, self._peer, self._buffer, self._open = None, b"", b"", {}
