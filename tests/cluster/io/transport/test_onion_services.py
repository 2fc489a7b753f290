"""Onion services are reached only through a SOCKS5 proxy, and only the proxy sees their names."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

import pytest
import zmq
from nacl.bindings import crypto_scalarmult_base as public_of
from worlds.socks import Proxy, proxy
from worlds.waiting import eventually

from cluster.io.transport import CoordinatorEndpoint, NodeEndpoint, listening_at
from cluster.io.transport.connector import LinkState
from cluster.io.transport.pairing import PairingConnection, PairingListener
from cluster.io.transport.profile import TOR, is_onion, prepare_connecting

SERVER, HOME = bytes([1]) * 32, bytes([2]) * 32
NAME = f"{'a2' * 28}.onion"
ONION = f"tcp://{NAME}:7711"


until = partial(eventually, pause_s=0.005)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as found:
        yield found


@pytest.fixture
def coordinator(stack: ExitStack) -> CoordinatorEndpoint:
    made = CoordinatorEndpoint("tcp://127.0.0.1:*", SERVER, {public_of(HOME): "home"}, endpoint=ONION)
    stack.callback(made.close)
    return made


def port_of(coordinator: CoordinatorEndpoint) -> int:
    return int(coordinator.address.rpartition(":")[2])


def dials(stack: ExitStack, endpoint: str, by: Proxy) -> NodeEndpoint:
    made = NodeEndpoint(endpoint, public_of(SERVER), HOME, socks=by.where)
    stack.callback(made.close)
    return made


def test_a_node_reaches_a_coordinator_whose_name_only_the_proxy_knows(
    stack: ExitStack, coordinator: CoordinatorEndpoint
) -> None:
    by = stack.enter_context(proxy({NAME: port_of(coordinator)}))
    node = dials(stack, ONION, by)
    until(node.connected)
    assert node.send(b"letter", b"s" * 64)
    heard = []
    until(lambda: heard.extend(coordinator.receive()) or heard)
    assert heard[0].letter == b"letter"
    assert by.asked == [f"{NAME}:7711"]


def test_it_goes_on_trying_until_the_service_is_there(
    stack: ExitStack, coordinator: CoordinatorEndpoint
) -> None:
    leads: dict[str, int] = {}
    by = stack.enter_context(proxy(leads))
    node = dials(stack, ONION, by)
    until(lambda: len(by.asked) > 1)
    assert node.state is LinkState.CONNECTING
    leads[NAME] = port_of(coordinator)
    until(node.connected)


def test_what_is_no_onion_service_is_connected_directly(
    stack: ExitStack, coordinator: CoordinatorEndpoint
) -> None:
    by = stack.enter_context(proxy({}))
    until(dials(stack, coordinator.address, by).connected)
    assert by.asked == []


def test_devices_meet_at_an_onion_service(stack: ExitStack) -> None:
    with proxy({}) as unused:  # to get a free port
        port = int(unused.where.rpartition(":")[2])
    gateway = stack.enter_context(PairingListener(f"tcp://127.0.0.1:{port}", SERVER, ONION))
    by = stack.enter_context(proxy({NAME: port}))
    line = stack.enter_context(PairingConnection(ONION, public_of(SERVER), HOME, by.where))
    answered: list[bytes] = []

    def receive(message: bytes) -> bytes:
        return message[::-1]

    from threading import Thread

    asking = Thread(target=lambda: answered.append(line.ask(b"abc", 5)))
    asking.start()
    until(lambda: gateway.answer(receive, 50) or answered)
    asking.join()
    assert answered == [b"cba"]


@pytest.mark.parametrize(
    ("endpoint", "found"),
    [
        (ONION, True), (f"tcp://{NAME.upper()}:1", True), (f"tcp://{NAME}.:1", True), ("tcp://onion:1", False),
        ("tcp://home.onion.example:1", False), ("tcp://127.0.0.1:1", False), ("tcp://[::1]:1", False), ("", False),
    ],
)  # fmt: skip
def test_which_names_are_onion_services(endpoint: str, found: bool) -> None:
    assert is_onion(endpoint) is found


def test_without_a_setting_it_is_tor_itself_and_behind_it_only_this_machine() -> None:
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:  # it makes no outgoing connections
        prepare_connecting(socket, ONION)
        assert socket.getsockopt_string(zmq.SOCKS_PROXY).rstrip("\0") == TOR
        assert socket.getsockopt(zmq.HANDSHAKE_IVL) > 15_000
        assert socket.getsockopt(zmq.RECONNECT_IVL_MAX) >= 5_000
    assert listening_at(ONION) == "tcp://127.0.0.1:7711"
