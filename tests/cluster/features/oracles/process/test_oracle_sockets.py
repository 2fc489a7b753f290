# tier: quick
"""A standalone oracle's socket and a coordinator's links to it, each also against a peer that misbehaves."""

from __future__ import annotations

import select
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress

import pytest
import zmq
from msgspec import msgpack
from msgspec.structs import replace
from worlds import socks
from worlds.ports import free_port
from worlds.waiting import polls

from cluster.errors import ConfigError
from cluster.features.oracles.process import links as oracle_links
from cluster.features.oracles.process.links import (
    MAX_OPEN,
    MAX_OPEN_PER_ASKER,
    PATIENCE_S,
    RECONNECT_S,
    OracleLinks,
)
from cluster.features.oracles.process.standalone import BLOCKS_AT_ONCE, QUERIES_AT_ONCE, OracleServer
from cluster.features.oracles.process.wire import (
    WireQuery,
    read_queries,
    read_reply,
    write_query,
    write_reply,
)
from cluster.io.transport import admission
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.oracles import MAX_ATTESTED, AttestationsAnswer, AttestationsQuery
from cluster.protocol.oracles.attestations import Attestation, attest
from curve import SecretScalar

SECRET = SecretScalar.from_bytes(b"\x07" * 32)
KEY, ASKER = SECRET.point().xonly(), b"\x01" * 32
TIP = attest(SECRET, Attestation(bytes(32), 7, bytes(32), bytes(32), 1), bytes(32))
ANSWER = AttestationsAnswer(bytes(32), KEY, 2**31 - 1, TIP, (), (bytes(8),) * 8)
QUERY = AttestationsQuery(ASKER, (KEY,), 5, 0)


class Bench:
    """A server and links on loopback, with a clock that only the test moves. It is the server's attester too."""

    key = KEY

    def __init__(self, stack: ExitStack) -> None:
        self.stack, self.now_s, self.is_silent = stack, 0.0, False
        self.server = self.links = None
        self.answers: list[AttestationsAnswer] = []

    def answer(self, query: AttestationsQuery, now: Now) -> AttestationsAnswer | None:
        return None if self.is_silent else replace(ANSWER, blocks=(TIP,) * query.count)

    def listen(self, port: int) -> int:
        server = OracleServer(f"tcp://127.0.0.1:{port}", self, lambda: Now(0, int(self.now_s * 1000)))
        self.server = self.stack.enter_context(closing(server))
        return port

    def link(self, endpoint: str, proxy: str = "") -> None:
        self.links = self.stack.enter_context(closing(OracleLinks([endpoint], proxy, lambda: self.now_s)))
        self.until(lambda: not self.trouble)

    def connect(self, port: int) -> socket.socket:
        return self.stack.enter_context(socket.create_connection(("127.0.0.1", port), 10))

    def impostor(self) -> socket.socket:
        """Link to a plain socket of the test, and return its end of the connection."""
        listener = self.stack.enter_context(socket.create_server(("127.0.0.1", free_port())))
        self.link(f"tcp://127.0.0.1:{listener.getsockname()[1]}")
        connection = self.stack.enter_context(listener.accept()[0])
        connection.settimeout(10)
        return connection

    @property
    def trouble(self) -> str:
        return self.links.status()[0]["trouble"]

    def until(self, condition) -> None:
        for _ in polls(pause_s=0):
            if condition():
                return
            sockets = [
                *([self.server.socket] if self.server else []),
                *(self.links.pollables() if self.links else []),
            ]
            zmq.select(sockets, [], [], 0.005)
            if self.server:
                self.server.serve()
            if self.links:
                self.answers += self.links.answers()

    def replies(self, connection: socket.socket, count: int) -> list[AttestationsAnswer | None]:
        """Return the next replies, or fewer if the server closes the connection."""
        data, replies = b"", []
        with suppress(ConnectionError):
            while len(replies) < count:
                self.until(lambda: select.select([connection], [], [], 0)[0])
                if not (piece := connection.recv(1 << 20)):
                    break
                data += piece
                while reply := read_reply(data):
                    _, answer, data = reply
                    replies.append(answer)
        return replies


@pytest.fixture
def bench() -> Iterator[Bench]:
    with ExitStack() as stack:
        yield Bench(stack)


def test_the_largest_answer_reaches_its_asker(bench: Bench) -> None:
    bench.link(f"tcp://127.0.0.1:{bench.listen(free_port())}")
    assert bench.links.status()[0]["answered_ms"] is None
    bench.links.ask(replace(QUERY, keys=(bytes(32),)))  # this oracle is not named
    bench.links.ask(replace(QUERY, count=MAX_ATTESTED, first=2**31 - 1))
    bench.until(lambda: bench.answers)
    assert bench.answers == [replace(ANSWER, asker=ASKER, blocks=(TIP,) * MAX_ATTESTED)]
    bench.now_s, bench.is_silent = 3, True
    bench.links.ask(QUERY)
    bench.until(lambda: "silent" in bench.trouble)
    assert bench.links.status()[0]["answered_ms"] == 3000


def test_the_link_comes_back_after_a_restart_of_the_oracle(bench: Bench) -> None:
    port = bench.listen(free_port())
    bench.link(f"tcp://127.0.0.1:{port}")
    bench.server.close()
    bench.server = None
    bench.until(lambda: bench.trouble)
    bench.links.ask(QUERY)
    bench.listen(port)
    bench.now_s += RECONNECT_S
    bench.until(lambda: not bench.trouble)
    bench.links.ask(QUERY)
    bench.until(lambda: bench.answers)


@pytest.mark.parametrize("host", ["a" * 56 + ".onion", "oracle.example"])
def test_the_proxy_resolves_and_carries_what_is_not_local(bench: Bench, host: str) -> None:
    proxy = bench.stack.enter_context(socks.proxy({host: bench.listen(free_port())}))
    bench.link(f"tcp://{host}:7714", proxy.where)
    bench.links.ask(QUERY)
    bench.until(lambda: bench.answers)
    assert proxy.asked == [f"{host}:7714"]


def test_a_query_names_no_member_and_no_oracle(bench: Bench) -> None:
    oracle = bench.impostor()
    bench.links.ask(replace(QUERY, count=3))
    assert oracle.recv(1000) == b"AO\x01" + bytes.fromhex("00010000000503")


@pytest.mark.parametrize(
    "reply",
    [
        b"\x00\x01\xff\xff",
        b"\x00\x01\x00\x03abc",
        write_reply(2, ANSWER),
        write_reply(1, replace(ANSWER, blocks=(TIP,))),
        write_reply(1, replace(ANSWER, tip=replace(TIP, filter_hash=b"\x01" * 32))),
        write_reply(1, None) + b"\x00",
    ],
    ids=["too long", "malformed", "not asked", "too many blocks", "forged", "trailing"],
)
def test_a_bad_reply_closes_the_link_and_is_not_passed_on(bench: Bench, reply: bytes) -> None:
    oracle = bench.impostor()
    bench.links.ask(QUERY)
    oracle.recv(1000)
    oracle.sendall(reply)
    bench.until(lambda: "it sent" in bench.trouble)
    assert (bench.answers, bench.links.pollables(), oracle.recv(1)) == ([], [], b"")


def test_an_oracle_that_keeps_failing_gets_longer_pauses_until_it_answers(bench: Bench) -> None:
    listener = bench.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    bench.link(f"tcp://127.0.0.1:{listener.getsockname()[1]}")
    pauses_s = []
    for answers in (False,) * 5 + (True,):
        with listener.accept()[0] as oracle:
            bench.until(lambda: not bench.trouble)
            bench.links.ask(QUERY)
            [query], _ = read_queries(oracle.recv(1000))
            oracle.sendall(write_reply(query.number, ANSWER) * answers + b"\x00\x01\xff\xff")
            bench.until(lambda: bench.trouble)
        lost_s = bench.now_s
        while not bench.links.pollables():
            bench.now_s += 1
            bench.links.answers()
        pauses_s.append(bench.now_s - lost_s)
    assert pauses_s == [2, 4, 8, 16, 16, 2]


def test_one_query_gets_one_answer(bench: Bench) -> None:
    oracle = bench.impostor()
    bench.links.ask(QUERY)
    oracle.sendall(write_reply(1, ANSWER) * 50)
    bench.until(lambda: bench.trouble)
    assert len(bench.answers) == 1


def test_open_queries_are_bounded_and_an_oracle_that_never_replies_is_dropped(bench: Bench) -> None:
    oracle = bench.impostor()
    for asker in range(1, 6):
        for _ in range(10):
            bench.links.ask(replace(QUERY, asker=bytes([asker]) * 32, first=asker))
    queries, _ = read_queries(oracle.makefile("rb").read(10 * MAX_OPEN))
    assert [query.first for query in queries].count(1) == MAX_OPEN_PER_ASKER
    bench.now_s += PATIENCE_S + 1
    bench.until(lambda: "does not reply" in bench.trouble)
    assert oracle.recv(1) == b""


def test_one_node_cannot_use_up_what_an_oracle_allows_the_coordinator(bench: Bench, monkeypatch) -> None:
    monkeypatch.setattr(oracle_links, "MAX_OPEN_PER_ASKER", MAX_OPEN)
    bench.link(f"tcp://127.0.0.1:{bench.listen(free_port())}")
    for asker in [bytes(32)] * 15 + [ASKER]:
        bench.links.ask(replace(QUERY, asker=asker, count=MAX_ATTESTED))
    bench.until(lambda: ASKER in {answer.asker for answer in bench.answers})


def test_a_query_may_arrive_in_pieces(bench: Bench) -> None:
    client, query = bench.connect(bench.listen(free_port())), write_query(WireQuery(1, 0, 0))
    client.sendall(query + query[:4])
    assert bench.replies(client, 1) == [ANSWER]
    client.sendall(query[4:])
    assert bench.replies(client, 1) == [ANSWER]


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\n\r\n",
        write_query(WireQuery(1, 0, MAX_ATTESTED + 1)),
        write_query(WireQuery(1, 0, 0)) * (QUERIES_AT_ONCE + 1),
        msgpack.encode(QUERY),
    ],
    ids=["another protocol", "too many blocks", "too many queries", "a member's message"],
)
def test_the_server_closes_a_bad_connection_and_serves_the_next(bench: Bench, data: bytes) -> None:
    port = bench.listen(free_port())
    bad, good = bench.connect(port), bench.connect(port)
    bad.sendall(data)
    assert bench.replies(bad, 1) == []
    good.sendall(write_query(WireQuery(1, 0, 0)))
    assert bench.replies(good, 1) == [ANSWER]


def test_an_address_gets_its_share_of_old_blocks_and_always_the_tip(bench: Bench) -> None:
    port, query = bench.listen(free_port()), write_query(WireQuery(1, 0, MAX_ATTESTED))
    first, second = bench.connect(port), bench.connect(port)
    first.sendall(query * 20)
    assert 0 < sum(map(bool, bench.replies(first, 20))) * MAX_ATTESTED <= BLOCKS_AT_ONCE
    second.sendall(query + write_query(WireQuery(2, 0, 0)))
    assert bench.replies(second, 2) == [None, ANSWER]
    bench.now_s += 1
    second.sendall(query)
    assert bench.replies(second, 1) != [None]


def test_the_server_bounds_its_connections(bench: Bench, monkeypatch) -> None:
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 3)
    port = bench.listen(free_port())
    oldest, *_, newest = (bench.connect(port) for _ in range(4))
    assert bench.replies(oldest, 1) == []
    newest.sendall(write_query(WireQuery(1, 0, 0)))
    assert bench.replies(newest, 1) == [ANSWER]


def test_a_port_in_use_is_refused(bench: Bench) -> None:
    with pytest.raises(ConfigError) as refused:
        bench.listen(bench.listen(free_port()))
    assert refused.value.code == "cannot-listen"
