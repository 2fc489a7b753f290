"""Real sockets whose link is slow or silently dead."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

import pytest
from nacl.bindings import crypto_scalarmult_base as public_of
from worlds import socks
from worlds.codes import has_code
from worlds.ports import free_port
from worlds.slow_link import SlowLink
from worlds.waiting import PATIENCE_S, eventually

from cluster.errors import PeerError
from cluster.io.transport import MAX_LETTER_BYTES, CoordinatorEndpoint, NodeEndpoint, admission, pairing
from cluster.io.transport.admission import (
    MAX_UNAUTHENTICATED,
    SILENT_SWEEPS,
    SPARED_CONNECTIONS,
    SWEEP_EVERY_S,
    Waiting,
)
from cluster.io.transport.connector import CHECK_EVERY_S, SILENT_CHECKS
from cluster.io.transport.pairing import PairingConnection, PairingListener
from cluster.io.transport.polling import Polling

SERVER, HOME = bytes([1]) * 32, bytes([2]) * 32
SIGNATURE = bytes(64)
ONION = "a" * 56 + ".onion"

until = partial(eventually, pause_s=0.005)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


class Pair:
    """A listener and a node with a proxy between them, and a clock that the test moves."""

    def __init__(self, stack: ExitStack, *link: float, by_tor: bool = False) -> None:
        self.now_s, port = 0.0, free_port()
        self.listener = CoordinatorEndpoint(
            f"tcp://127.0.0.1:{port}", SERVER, {public_of(HOME): "home"}, clock=lambda: self.now_s
        )
        stack.callback(self.listener.close)
        self.link = stack.enter_context(SlowLink(port, *link))
        proxy = stack.enter_context(socks.proxy({ONION: self.link.port})).where if by_tor else ""
        endpoint = f"tcp://{ONION}:7711" if by_tor else f"tcp://{self.link.where}"
        self.node = NodeEndpoint(endpoint, public_of(SERVER), HOME, socks=proxy, clock=lambda: self.now_s)
        stack.callback(self.node.close)
        self.greet()

    def greet(self) -> None:
        until(lambda: self.node.connected() and self.node.send(b"hello", SIGNATURE))
        until(self.listener.receive)

    def reply(self, message: bytes = b"reply") -> bool:
        return self.listener.send(public_of(HOME), message, SIGNATURE)


@pytest.mark.parametrize("by_tor", [False, True])
def test_a_connection_that_died_behind_a_proxy_is_replaced(stack: ExitStack, by_tor: bool) -> None:
    pair = Pair(stack, by_tor=by_tor)
    pair.link.lose_connections()
    for _ in range(SILENT_CHECKS):
        assert pair.node.connected() and pair.node.handshakes == 1
        pair.now_s += CHECK_EVERY_S
        pair.node.receive()
    pair.greet()
    assert pair.reply() and until(pair.node.receive)
    assert pair.link.connections == 2


def test_probes_keep_an_idle_connection_and_reach_no_state_machine(stack: ExitStack) -> None:
    pair = Pair(stack)
    while pair.now_s < 2 * SILENT_SWEEPS * SWEEP_EVERY_S:
        pair.now_s += CHECK_EVERY_S
        for end, other in ((pair.node, pair.listener), (pair.listener, pair.node)):
            assert end.receive() == []
            assert other.pollables()[0].poll(1000 * PATIENCE_S)
    assert pair.reply() and until(pair.node.receive)
    assert (pair.link.connections, pair.node.dropped, pair.listener.counters.malformed) == (1, 0, 0)


def test_a_long_pause_of_the_process_itself_costs_no_connection(stack: ExitStack) -> None:
    pair = Pair(stack)
    pair.now_s += 86_400
    assert pair.listener.receive() == pair.node.receive() == []
    pair.greet()
    assert pair.link.connections == 1


def test_a_listener_closes_a_connection_that_died_behind_a_proxy(stack: ExitStack) -> None:
    pair = Pair(stack)
    pair.link.lose_connections()
    for _ in range(SILENT_SWEEPS):
        assert pair.reply()
        pair.now_s += SWEEP_EVERY_S
        pair.listener.receive()
    until(lambda: not pair.listener.receive() and not pair.reply())


def test_the_largest_message_crosses_the_slowest_link_on_the_first_connection(stack: ExitStack) -> None:
    pair = Pair(stack, 2.0, 50_000)
    largest = bytes(MAX_LETTER_BYTES)
    assert len(largest) / 50_000 + 2.0 < (SILENT_CHECKS - 1) * CHECK_EVERY_S
    assert pair.reply(largest) and pair.node.send(largest, SIGNATURE)
    assert eventually(pair.node.receive)[0].letter == eventually(pair.listener.receive)[0].letter == largest
    assert pair.link.connections == 1


def test_only_the_first_attempt_counts_as_dialling(stack: ExitStack) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        node = NodeEndpoint(f"tcp://127.0.0.1:{silent.getsockname()[1]}", public_of(SERVER), HOME)
        stack.callback(node.close)
        with silent.accept()[0]:
            assert node.is_dialling()
        with silent.accept()[0]:
            assert not node.is_dialling()


# Strangers.


def test_strangers_at_many_addresses_do_not_break_the_handshakes_at_a_members_address() -> None:
    waiting = Waiting()
    waiting.add(0, "home")
    waiting.authenticate(0)
    members = range(1, 1 + SPARED_CONNECTIONS)
    for descriptor in members:
        waiting.add(descriptor, "home")
    for descriptor in range(100, 100 + 2 * MAX_UNAUTHENTICATED):
        waiting.add(descriptor, f"stranger {descriptor}")
        assert waiting.surplus() not in members
    assert len(waiting) == MAX_UNAUTHENTICATED


def test_a_flood_from_a_members_address_is_still_thinned() -> None:
    waiting = Waiting()
    waiting.add(0, "home")
    waiting.authenticate(0)
    waiting.add(0, "newcomer")
    for descriptor in range(1, 1 + MAX_UNAUTHENTICATED):
        waiting.add(descriptor, "home")
    assert waiting.surplus() == 1


# Pairing.


def pairing_ends(stack: ExitStack, *link: float) -> tuple[PairingListener, SlowLink, PairingConnection]:
    port = free_port()
    server = stack.enter_context(PairingListener(f"tcp://127.0.0.1:{port}", SERVER))
    proxy = stack.enter_context(SlowLink(port, *link))
    return (
        server,
        proxy,
        stack.enter_context(PairingConnection(f"tcp://{proxy.where}", public_of(SERVER), HOME)),
    )


def asked(server: PairingListener, connection: PairingConnection, message: bytes) -> bytes:
    with ThreadPoolExecutor(1) as pool:
        reply = pool.submit(connection.ask, message, 0.01)
        while not reply.done():
            server.answer(bytes.upper, 10)
        return reply.result()


def test_pairing_waits_for_a_link_that_is_slower_than_its_patience(stack: ExitStack) -> None:
    server, _, connection = pairing_ends(stack, 0.05)
    assert asked(server, connection, b"one") == b"ONE"


def test_pairing_replaces_a_dead_connection(stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    server, link, connection = pairing_ends(stack)
    assert asked(server, connection, b"one") == b"ONE"
    link.lose_connections()
    with monkeypatch.context() as patch:
        patch.setattr(pairing, "LARGEST_MESSAGE_S", 0.01)
        with pytest.raises(PeerError, check=has_code("pairing-server-unreachable")):
            asked(server, connection, b"two")
    assert asked(server, connection, b"three") == b"THREE"


def test_the_pairing_server_limits_strangers(stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 2)
    server, link, connection = pairing_ends(stack)
    until(lambda: server._admission.unknown)
    assert asked(server, connection, b"one") == b"ONE"
    for _ in range(5):
        stack.enter_context(closing(socket.create_connection(("127.0.0.1", link.port))))
    until(lambda: server._admission.turned_away == 3)
    assert asked(server, connection, b"two") == b"TWO" and connection.handshakes == 1


def test_an_unanswered_poll_is_repeated_ever_more_slowly_until_a_reconnection() -> None:
    polling = Polling(0.25)

    def turns(connection: int, first_s: int, end_s: int) -> list[float]:
        return [n / 4 for n in range(4 * first_s, 4 * end_s) if polling.take_turn(connection, n / 4)]

    assert turns(1, 0, 60) == [0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5, 47.5]
    polling.note_reply()
    assert turns(1, 60, 70) == [60]
    assert turns(2, 70, 72) == [70, 70.5, 71.5]
