# tier: quick
from __future__ import annotations

import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from unittest.mock import Mock

import pytest
from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed, InvalidMessage, InvalidStatus
from worlds.codes import has_code
from worlds.phones import COORDINATOR, HOME, PHONE, SIGNATURE, STRANGER, enter, open_gateway, until
from worlds.waiting import PATIENCE_S

from cluster.errors import ConfigError
from cluster.features.pairing.protocol.gateway import FLOODED, NOT_KNOWN, REPLACED, answer_to
from cluster.features.phone.gateway.connections import MAX_QUEUED_MESSAGES, PhoneConnections
from cluster.features.phone.gateway.listener import AT_ONCE, Listener, Strangers
from cluster.features.phone.gateway.messages import Members, MessageEndpoint
from cluster.features.phone.gateway.server import MAX_MESSAGE_BYTES, GatewayServer
from cluster.io.transport import MAX_LETTER_BYTES, Allowance, Arrived
from cluster.io.transport.admission import MAX_UNAUTHENTICATED
from cluster.io.transport.bucket import DEFAULT_ALLOWANCE


@dataclass
class Open:
    """A running gateway, with the coordinator's end of its queues."""

    server: GatewayServer
    members: Members
    lines: PhoneConnections

    @property
    def port(self) -> int:
        return self.server.port

    def take(self, count: int = 1) -> list[Arrived]:
        taken: list[Arrived] = []
        until(lambda: taken.extend(self.lines.receive()) or len(taken) >= count)
        return taken

    def there(self, *keys) -> bool:
        return self.lines.present() == {key.public for key in keys}


@contextmanager
def opened(allowance: Allowance = DEFAULT_ALLOWANCE, **more) -> Iterator[Open]:
    members = Members(COORDINATOR, {HOME.public: "home", PHONE.public: "phone"})
    lines = PhoneConnections()
    handlers = {"/letters": MessageEndpoint(members, lines, allowance=allowance)}
    with GatewayServer("127.0.0.1", 0, handlers=handlers, **more) as server:
        yield Open(server, members, lines)
    assert server.faults == 0
    lines.close()


@pytest.fixture
def gateway() -> Iterator[Open]:
    with opened() as found:
        yield found


@pytest.fixture
def patient_gateway(monkeypatch: pytest.MonkeyPatch) -> Iterator[Open]:
    """Yield a gateway at which no timeout ends a silent connection, so that waiting makes no room."""
    monkeypatch.setattr("cluster.features.phone.gateway.messages.ANSWER_S", 3_600)
    monkeypatch.setattr("cluster.features.phone.gateway.server.PING_S", 3_600)
    with opened(timeout_s=3_600) as gateway:
        yield gateway


def code_of(line) -> int:
    """Return the code with which the gateway closed the connection."""
    try:
        while True:
            line.recv(timeout=PATIENCE_S)
    except ConnectionClosed as closed:
        assert closed.rcvd is not None
        return closed.rcvd.code


def test_messages_go_both_ways(gateway: Open) -> None:
    with enter(gateway.port) as phone, enter(gateway.port, HOME) as home:
        until(lambda: gateway.there(PHONE, HOME))
        phone.send(SIGNATURE + b"letter")
        assert gateway.take() == [Arrived(PHONE.public, b"letter", SIGNATURE)]
        assert gateway.lines.send(PHONE.public, b"answer", SIGNATURE)
        assert gateway.lines.send(HOME.public, b"another", SIGNATURE)
        assert phone.recv(timeout=PATIENCE_S) == SIGNATURE + b"answer"
        assert home.recv(timeout=PATIENCE_S) == SIGNATURE + b"another"
    until(lambda: gateway.there())
    assert not gateway.lines.send(PHONE.public, b"answer", SIGNATURE)


def test_the_largest_message_passes_and_a_larger_one_ends_the_line(gateway: Open) -> None:
    largest = os.urandom(MAX_LETTER_BYTES)
    with enter(gateway.port) as phone:
        until(lambda: gateway.there(PHONE))
        phone.send(SIGNATURE + largest)
        assert gateway.take()[0].letter == largest
        assert gateway.lines.send(PHONE.public, largest, SIGNATURE)
        assert phone.recv(timeout=PATIENCE_S) == SIGNATURE + largest
        phone.send(bytes(MAX_MESSAGE_BYTES + 1))
        assert code_of(phone) == 1009


@pytest.mark.parametrize("key", [STRANGER, PHONE])
def test_a_stranger_and_a_wrong_signature_are_turned_away(gateway: Open, key) -> None:
    with open_gateway(gateway.port) as line:
        answer = answer_to(line.recv(), COORDINATOR if key is STRANGER else b"another" * 4, key)
        line.send(answer)
        assert code_of(line) == NOT_KNOWN
    assert gateway.members.counters.strangers == 1
    assert gateway.there()


def test_a_replayed_answer_proves_nothing(gateway: Open) -> None:
    with open_gateway(gateway.port) as first, open_gateway(gateway.port) as second:
        answer = answer_to(first.recv(), COORDINATOR, PHONE)
        first.send(answer)
        until(lambda: gateway.there(PHONE))
        assert second.recv() != b""
        second.send(answer)
        assert code_of(second) == NOT_KNOWN
        first.send(SIGNATURE + b"still here")
        assert gateway.take()[0].letter == b"still here"


@pytest.mark.parametrize("said", ["text", b"", b"short", bytes(95), bytes(97), "é" * 48])
def test_an_answer_of_another_form_is_none(gateway: Open, said) -> None:
    with open_gateway(gateway.port) as line:
        line.recv()
        line.send(said)
        assert code_of(line) == NOT_KNOWN


def test_a_stranger_may_not_say_much(gateway: Open) -> None:
    with open_gateway(gateway.port) as line:
        line.send(bytes(MAX_MESSAGE_BYTES))
        assert code_of(line) == 1009


def test_text_is_no_message(gateway: Open) -> None:
    with enter(gateway.port) as phone:
        phone.send("letter")
        assert code_of(phone) == 1003
    assert gateway.members.counters.malformed == 1


def test_what_is_too_short_is_dropped_and_the_line_stays(gateway: Open) -> None:
    with enter(gateway.port) as phone:
        for said in (b"", SIGNATURE[:-1], SIGNATURE, SIGNATURE + b"x"):
            phone.send(said)
        assert [one.letter for one in gateway.take()] == [b"x"]
    assert gateway.members.counters.malformed == 3


def test_the_newest_line_of_a_phone_wins(gateway: Open) -> None:
    with enter(gateway.port) as old:
        until(lambda: gateway.there(PHONE))
        with enter(gateway.port) as new:
            assert code_of(old) == REPLACED
            assert gateway.there(PHONE)
            assert gateway.lines.send(PHONE.public, b"to the newest", SIGNATURE)
            assert new.recv(timeout=PATIENCE_S) == SIGNATURE + b"to the newest"


def test_a_phone_that_floods_waits_and_others_do_not() -> None:
    few = Allowance(100, 100, 1e9, 1e9)
    with opened(few) as gateway, enter(gateway.port) as phone, enter(gateway.port, HOME) as home:
        with suppress(ConnectionClosed):
            while True:
                phone.send(SIGNATURE + b"flood")
                gateway.lines.receive()
        with enter(gateway.port) as again:
            assert code_of(again) == FLOODED
        home.send(SIGNATURE + b"fair")
        until(lambda: any(one.sender == HOME.public for one in gateway.lines.receive()))
        until(lambda: gateway.there(HOME))


def test_who_does_not_read_gets_no_more_and_keeps_nobody_back(gateway: Open) -> None:
    with enter(gateway.port) as phone, enter(gateway.port, HOME) as home:
        until(lambda: gateway.there(PHONE, HOME))
        large = bytes(MAX_LETTER_BYTES)
        until(lambda: not gateway.lines.send(PHONE.public, large, SIGNATURE))
        assert gateway.lines.send(HOME.public, b"fair", SIGNATURE)
        assert home.recv(timeout=PATIENCE_S) == SIGNATURE + b"fair"
        assert phone.recv(timeout=PATIENCE_S) == SIGNATURE + large


def test_who_is_not_listened_to_waits_without_filling_memory(gateway: Open) -> None:
    with enter(gateway.port) as phone:
        for i in range(3 * MAX_QUEUED_MESSAGES):
            phone.send(SIGNATURE + b"%d" % i)
        until(lambda: gateway.members.counters.received > MAX_QUEUED_MESSAGES)
        time.sleep(0.1)
        assert gateway.members.counters.received <= MAX_QUEUED_MESSAGES + 1
        assert [one.letter for one in gateway.take(3 * MAX_QUEUED_MESSAGES)] == [
            b"%d" % i for i in range(3 * MAX_QUEUED_MESSAGES)
        ]


def test_a_thousand_that_only_stand_there_keep_nobody_out(patient_gateway: Open) -> None:
    """Half of the connections send nothing at all, and half go silent after the WebSocket handshake."""
    greeting = (
        b"GET /letters HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n"
    )
    gateway, idle = patient_gateway, []
    try:
        with enter(gateway.port) as phone:
            until(lambda: gateway.there(PHONE))
            for i in range(1000):
                idle.append(socket.create_connection(("127.0.0.1", gateway.port)))
                with suppress(OSError):  # it was dropped at once
                    idle[-1].sendall(greeting if i % 2 else b"")
            for i in range(50):
                phone.send(SIGNATURE + b"%d" % i)
                assert gateway.take()[0].letter == b"%d" % i
            until(lambda: home_enters(gateway))
        assert gateway.server.strangers.turned_away >= 1000 - MAX_UNAUTHENTICATED
    finally:
        for one in idle:
            one.close()


def home_enters(gateway: Open) -> bool:
    """Return True if a new connection is admitted. From a crowded address, that may take a second attempt."""
    with suppress(OSError, InvalidMessage), enter(gateway.port, HOME):
        until(lambda: gateway.there(PHONE, HOME))
        return True
    return False


def test_who_opens_lines_too_quickly_waits() -> None:
    """A moment later, the same address is admitted again."""
    with Listener("127.0.0.1", 0, strangers := Strangers()) as listener, ExitStack() as lines:

        def is_let_in() -> bool:
            lines.enter_context(socket.create_connection(listener.getsockname()))
            try:
                lines.enter_context(listener.accept()[0])
            except ConnectionAbortedError:
                return False
            return True

        assert all(is_let_in() for _ in range(int(AT_ONCE)))
        until(lambda: not is_let_in())
        until(is_let_in)
        assert strangers.turned_away > 0


def test_strangers_have_little_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.features.phone.gateway.server.serve", serving := Mock(wraps=serve))
    with opened(timeout_s=0.2) as gateway, socket.create_connection(("127.0.0.1", gateway.port)) as silent:
        silent.settimeout(PATIENCE_S)
        silent.sendall(b"GET /letters HTT")
        with suppress(ConnectionResetError):  # the time was up before the gateway read anything
            assert silent.recv(100) == b""
    assert serving.call_args.kwargs["open_timeout"] == 0.2


@pytest.mark.parametrize(
    "sent",
    [
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
        b"POST /letters HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello",
        b"GET /" + b"a" * 20_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /letters HTTP/1.1\r\n" + b"A: b\r\n" * 300 + b"\r\n",
        b"GET /../../etc/passwd HTTP/1.1\r\n\r\n",
        b"GET http://other.example/ HTTP/1.1\r\n\r\n",
        os.urandom(500) + b"\r\n\r\n",
    ],
)
def test_what_is_no_greeting_harms_nobody(gateway: Open, sent: bytes) -> None:
    with socket.create_connection(("127.0.0.1", gateway.port)) as line:
        line.settimeout(PATIENCE_S)
        line.sendall(sent)
        answered = line.recv(1000)
        assert b"200 OK" not in answered
        assert b"101" not in answered
    with enter(gateway.port) as phone:
        phone.send(SIGNATURE + b"fair")
        assert gateway.take()[0].letter == b"fair"


def test_malformed_frames_end_their_own_line_only(gateway: Open) -> None:
    with enter(gateway.port, HOME) as home:
        for frame in (b"\xff\xff", b"\x82\x05hello", b"\x82\xff" + b"\xff" * 12, b"\x80\x80" + bytes(4)):
            with enter(gateway.port) as phone:
                until(lambda: gateway.there(PHONE, HOME))
                phone.socket.sendall(frame)
                assert code_of(phone) in {1002, 1009}
        home.send(SIGNATURE + b"fair")
        assert gateway.take()[0].letter == b"fair"


def test_only_the_page_that_was_named_may_connect() -> None:
    with opened(origins=("https://wallet.example",)) as gateway:
        with pytest.raises(InvalidStatus) as refused:
            open_gateway(gateway.port, origin="https://evil.example")
        assert refused.value.response.status_code == 403
        open_gateway(gateway.port, origin="https://wallet.example").close()


def test_nobody_speaks_elsewhere(gateway: Open) -> None:
    with pytest.raises(InvalidStatus) as refused:
        open_gateway(gateway.port, "/table")
    assert refused.value.response.status_code == 404


def test_a_port_that_is_taken_is_said(gateway: Open) -> None:
    with pytest.raises(
        ConfigError,
        match=r"cannot listen on 127\.0\.0\.1:\d+: address already in use",
        check=has_code("cannot-listen"),
    ):
        GatewayServer("127.0.0.1", gateway.port, handlers={})
