"""The socket at which a standalone oracle answers anyone, within limits for each source address."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import zmq

from cluster.errors import ConfigError
from cluster.features.oracles.process.attester import QUERY_COST, Attester
from cluster.features.oracles.process.wire import WireQuery, read_queries, write_reply
from cluster.io.transport.admission import Admission, network_of
from cluster.io.transport.bucket import Bucket
from cluster.io.transport.messages import send_message, take_message
from cluster.io.transport.profile import KEEPALIVE_OPTIONS, check_endpoint, check_libzmq, prepare
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.oracles import AttestationsQuery

QUERIES_PER_SECOND, QUERIES_AT_ONCE = 100, 200
"""The rate of queries from one address, above which its connection is closed."""

BLOCKS_PER_SECOND, BLOCKS_AT_ONCE = 1_000, 2_000
"""One address's share of the attester's signatures. Above it, queries for older blocks get an empty reply."""

_REMEMBERED = 4_096
"""The most addresses, and the most incomplete queries, that are remembered. The least recent are forgotten."""

_READS_AT_ONCE = 64

_OPTIONS = {
    zmq.SocketOption.SNDHWM: 32,
    zmq.SocketOption.RCVHWM: 4,
    zmq.SocketOption.LINGER: 0,
    zmq.SocketOption.BACKLOG: 128,
    **KEEPALIVE_OPTIONS,
}


class OracleServer:
    """Answers queries without blocking. Over 256 connections, the address with the most loses its oldest."""

    def __init__(self, listen: str, attester: Attester, clock: Callable[[], Now]) -> None:
        """Listen at `tcp://ADDRESS:PORT`, or raise ConfigError."""
        check_libzmq()
        check_endpoint(listen, listen=True)
        self._attester, self._clock = attester, clock
        self.answered = 0
        self._incomplete: dict[bytes, bytes] = {}
        self._buckets: dict[str | None, tuple[Bucket, Bucket]] = {}
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.socket: zmq.Socket[bytes] = self._context.socket(zmq.STREAM)
        self._admission = Admission(self._context, self.socket, "admission")
        try:
            prepare(self.socket, _OPTIONS, listen)
            self.socket.bind(listen)
        except zmq.ZMQError as error:
            self.close()
            reason = (error.strerror or "").lower()
            raise ConfigError(f"cannot listen at {listen}: {reason}", code="cannot-listen") from None
        except BaseException:
            self.close()
            raise
        self.address = self.socket.getsockopt_string(zmq.LAST_ENDPOINT).rstrip("\0")

    def serve(self) -> None:
        """Answer the queries that have arrived. Call this when `socket` is readable."""
        for _ in range(_READS_AT_ONCE):
            if not (frames := take_message(self.socket)):
                return
            peer, data = frames[0].bytes, frames[1].bytes
            before = self._incomplete.pop(peer, b"")
            if data:  # an empty frame reports a new or a closed connection
                descriptor = frames[1].get(zmq.SRCFD)
                assert isinstance(descriptor, int)
                self._read(peer, network_of(descriptor), before + data)

    def close(self) -> None:
        """Close all connections. Safe to call twice."""
        if not self._context.closed:
            self.socket.disable_monitor()
            self.socket.close(0)
            self._context.term()
            self._admission.join()

    def _read(self, peer: bytes, address: str | None, data: bytes) -> None:
        now = self._clock()
        now_s = now.monotonic_ms / 1000
        unused = (
            Bucket(QUERIES_PER_SECOND, QUERIES_AT_ONCE, now_s),
            Bucket(BLOCKS_PER_SECOND, BLOCKS_AT_ONCE, now_s),
        )
        by_query, by_block = self._buckets.pop(address, unused)
        _remember(self._buckets, address, (by_query, by_block))
        try:
            queries, rest = read_queries(data)
        except ValueError:
            self._send(peer, b"")
            return
        if by_query.refill(now_s) < max(1, len(queries)):
            self._send(peer, b"")
            return
        by_query.spend(max(1, len(queries)))
        if rest:
            _remember(self._incomplete, peer, rest)
        for query in queries:
            self._send(peer, self._reply(query, by_block, now))

    def _reply(self, query: WireQuery, by_block: Bucket, now: Now) -> bytes:
        cost = query.blocks and query.blocks + QUERY_COST
        if by_block.refill(now.monotonic_ms / 1000) < cost:
            return write_reply(query.number, None)
        by_block.spend(cost)
        asked = AttestationsQuery(NO_ID, (self._attester.key,), query.first, query.blocks)
        answer = self._attester.answer(asked, now)
        self.answered += answer is not None
        return write_reply(query.number, answer)

    def _send(self, peer: bytes, data: bytes) -> None:
        """Send a reply, or close the connection if `data` is empty."""
        with suppress(zmq.ZMQError):  # the peer has gone, or does not read its replies
            send_message(self.socket, peer, data)


def _remember[Key, Value](table: dict[Key, Value], key: Key, value: Value) -> None:
    table[key] = value
    if len(table) > _REMEMBERED:
        del table[next(iter(table))]
