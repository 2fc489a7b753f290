"""Runs a standalone oracle: the attester's thread, the public socket and the control socket."""

from __future__ import annotations

import os
import select
import signal
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import partial

import zmq
from msgspec import Struct

from cluster.errors import ConfigError, UsageError
from cluster.features.oracles.process.attest_thread import AttestThread, backend_tags
from cluster.features.oracles.process.attester import QUERY_COST, Attester
from cluster.features.oracles.process.settings import OracleSettings, store_settings
from cluster.features.oracles.process.wire import WireQuery, read_queries, write_reply
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.admission import Admission, network_of
from cluster.io.transport.bucket import Bucket
from cluster.io.transport.messages import send_message, take_message
from cluster.io.transport.profile import KEEPALIVE_OPTIONS, check_endpoint, check_libzmq, prepare
from cluster.io.walletdb.backends import connect_backends
from cluster.process.control_socket import ControlServer, Request
from cluster.process.driver import system_clock
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.oracles import AttestationsQuery
from curve import SecretScalar, blind

_POLL_MS = 250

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


class StandaloneStatus(Struct, frozen=True):
    """The state of a standalone oracle.

    `silent` is why it attests nothing, or "". `first` and `height` are its oldest and newest block, and `answered`
    counts the queries that it has answered since it started.
    """

    role: str
    network: str
    key: str
    listen: str
    silent: str
    first: int | None
    height: int | None
    answered: int


def serve_oracle(
    datadir: DataDir,
    settings: OracleSettings,
    secret: SecretScalar,
    on_ready: Callable[[str], None],
    report: Callable[[str], None],
) -> int:
    """Run the oracle until SIGTERM or SIGINT, and return that signal's number.

    The caller holds the lock of `datadir`. `on_ready` gets the address at which the oracle listens, and `report`
    gets lines for the log, from any thread.
    """
    blind(os.urandom(32))
    network, signals = datadir.network, list[int]()
    attester = Attester(
        datadir.oracle_file, network, secret, settings.first, backend_tags(settings.chain, network)
    )
    connect = partial(connect_backends, datadir.headers_file, network, settings.chain, settings.socks)
    with ExitStack() as stack:
        for number in (signal.SIGTERM, signal.SIGINT):
            previous = signal.signal(number, lambda number, frame: signals.append(number))
            stack.callback(signal.signal, number, previous)
        # Closed last, because `assent stop` takes that for the end of the process.
        control = ControlServer(
            datadir.control_socket, lambda request: _status(request, network, attester, server)
        )
        stack.callback(control.close)
        server = stack.enter_context(closing(OracleServer(settings.listen, attester, system_clock)))
        on_ready(server.address)
        stack.callback(AttestThread(attester, connect, report).close)
        while not signals:
            _wait(server, control)
            server.serve()
            control.service()
            if settings.first is None and attester.heights:  # so that it outlasts a deleted database
                settings = replace(settings, first=attester.heights.start)
                store_settings(datadir, settings)
    return signals[0]


def _wait(server: OracleServer, control: ControlServer) -> None:
    poller = zmq.Poller()
    poller.register(server.socket, zmq.POLLIN)
    for descriptor, flags in control.pollables():
        poller.register(descriptor, zmq.POLLIN if flags == select.POLLIN else zmq.POLLOUT)
    poller.poll(_POLL_MS)


def _status(request: Request, network: str, attester: Attester, server: OracleServer) -> StandaloneStatus:
    if request.get("do") != "status":
        raise UsageError("this is an oracle, which has no wallet", code="wrong-role")
    heights = attester.heights
    return StandaloneStatus(
        "oracle",
        network,
        attester.key.hex(),
        server.address,
        attester.silence(system_clock()),
        heights[0] if heights else None,
        heights[-1] if heights else None,
        server.answered,
    )


# The socket at which a standalone oracle answers anyone, within limits for each source address.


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
        if not by_query.take(max(1, len(queries)), now_s):
            self._send(peer, b"")
            return
        if rest:
            _remember(self._incomplete, peer, rest)
        for query in queries:
            self._send(peer, self._reply(query, by_block, now))

    def _reply(self, query: WireQuery, by_block: Bucket, now: Now) -> bytes:
        cost = query.blocks and query.blocks + QUERY_COST
        if not by_block.take(cost, now.monotonic_ms / 1000):
            return write_reply(query.number, None)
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
