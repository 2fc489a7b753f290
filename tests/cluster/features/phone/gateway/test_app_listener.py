"""The gateway's listener for the Android app, alone and beside the page's."""

from __future__ import annotations

import errno
import socket
import ssl
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace

import pytest
from websockets.exceptions import ConnectionClosed
from worlds.phones import COORDINATOR, HOME, PHONE, SIGNATURE, STRANGER, enter, until
from worlds.pinned import AppSocket, get, handshake, has_pin
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S

from cluster.errors import ConfigError
from cluster.features.pairing.protocol.gateway import NOT_KNOWN, REPLACED
from cluster.features.phone.gateway import address, listener
from cluster.features.phone.gateway.address import GatewayAddress, open_listeners
from cluster.features.phone.gateway.app_key import AppKey
from cluster.features.phone.gateway.connections import PhoneConnections
from cluster.features.phone.gateway.messages import Members, MessageEndpoint
from cluster.features.phone.gateway.page import Page
from cluster.features.phone.gateway.server import MAX_UNAUTHENTICATED_BYTES, GatewayServer
from cluster.io.transport import admission
from cluster.main.app_listener import app_listener
from cluster.process.settings.gateway_config import AppGateway

KEY = AppKey(b"k" * 32)
TOO_BIG = 1009


def for_app(port: int = 0) -> GatewayAddress:
    return app_listener(AppGateway(f"127.0.0.1:{port}", "home:7716"), KEY)


@dataclass
class Both:
    server: GatewayServer
    connections: PhoneConnections
    page: int
    app: int


@contextmanager
def opened(page: Page | None = None) -> Iterator[Both]:
    connections = PhoneConnections()
    members = Members(COORDINATOR, {HOME.public: "home", PHONE.public: "phone"})
    addresses = [GatewayAddress("127.0.0.1", 0, page=page), for_app()]
    with open_listeners(addresses, {"/letters": MessageEndpoint(members, connections)}) as server:
        yield Both(server, connections, *server.ports)
    connections.close()
    assert server.faults == 0


@pytest.fixture
def both() -> Iterator[Both]:
    with opened() as gateway:
        yield gateway


def is_closed(connection: socket.socket) -> bool:
    with suppress(ConnectionError, ssl.SSLError):
        while connection.recv(4096):
            pass
    return True


def test_the_listener_shows_the_pinned_key_and_only_in_tls_1_3(both: Both) -> None:
    assert for_app().pinned == f"{KEY.pin}.home:7716"
    assert has_pin(both.app, KEY.pin)
    with pytest.raises((ssl.SSLError, ConnectionError)):
        handshake(both.app, ssl.TLSVersion.TLSv1_2)
    with socket.create_connection(("127.0.0.1", both.app), PATIENCE_S) as plain:
        plain.sendall(b"GET / HTTP/1.1\r\nHost: home\r\n\r\n")
        assert not plain.recv(4096).startswith(b"HTTP")


def test_the_apps_listener_never_serves_the_page(tmp_path) -> None:
    (tmp_path / "index.html").write_text("the page")
    with opened(Page(tmp_path)) as both:
        assert urllib.request.urlopen(f"http://127.0.0.1:{both.page}/").read() == b"the page"
        assert [get(both.app, path)[0] for path in ("/", "/index.html", "/assent.apk")] == [404] * 3


@pytest.mark.parametrize(
    ("origin", "status"),
    [("https://localhost", 101), ("capacitor://localhost", 101), ("https://wallet.example", 403)],
    ids=["android", "ios", "another site"],
)
def test_only_an_apps_origin_may_connect(both: Both, origin: str, status: int) -> None:
    with AppSocket(both.app, "/letters", origin) as line:
        assert line.status == status


def test_the_page_and_the_app_reach_one_coordinator(both: Both) -> None:
    large = SIGNATURE + bytes(4 * MAX_UNAUTHENTICATED_BYTES)
    with enter(both.page, HOME) as page, AppSocket(both.app, "/letters") as app:
        app.log_in(COORDINATOR, PHONE)
        until(lambda: both.connections.present() == {HOME.public, PHONE.public})
        app.send(large)
        assert until(both.connections.receive)[0].letter == large[64:]
        for phone, line in ((HOME, page), (PHONE, app)):
            assert both.connections.send(phone.public, b"hello", SIGNATURE)
            assert line.recv() == SIGNATURE + b"hello"


def test_a_member_has_one_connection_over_both_listeners(both: Both) -> None:
    with enter(both.page) as page, AppSocket(both.app, "/letters") as app:
        until(both.connections.present)
        app.log_in(COORDINATOR, PHONE)
        with pytest.raises(ConnectionClosed) as closed:
            page.recv(PATIENCE_S)
    assert closed.value.rcvd.code == REPLACED


def test_the_pin_admits_no_stranger(both: Both) -> None:
    with AppSocket(both.app, "/letters") as line, pytest.raises(ConnectionError, match=str(NOT_KNOWN)):
        line.log_in(COORDINATOR, STRANGER).recv()
    with AppSocket(both.app, "/letters") as line:
        line.recv()
        line.announce(MAX_UNAUTHENTICATED_BYTES + 1)
        with pytest.raises(ConnectionError, match=str(TOO_BIG)):
            line.recv()


def test_strangers_at_both_listeners_share_one_limit_and_displace_no_member(monkeypatch) -> None:
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 4)
    monkeypatch.setattr(address, "OPEN_S", 10 * PATIENCE_S)
    with opened() as both, AppSocket(both.app, "/letters") as phone, ExitStack() as stack:
        phone.log_in(COORDINATOR, PHONE)
        until(both.connections.present)
        before_tls = stack.enter_context(socket.create_connection(("127.0.0.1", both.app), PATIENCE_S))
        after_tls = stack.enter_context(handshake(both.app))
        for _ in range(4):
            stack.enter_context(socket.create_connection(("127.0.0.1", both.page)))
        assert is_closed(before_tls) and is_closed(after_tls)
        assert both.server.strangers.turned_away == 2
        phone.send(SIGNATURE + b"still here")
        assert until(both.connections.receive)[0].letter == b"still here"


def test_failed_handshakes_use_up_no_place(monkeypatch) -> None:
    monkeypatch.setattr(admission, "MAX_UNAUTHENTICATED", 4)
    with opened() as both:
        for _ in range(12):
            with socket.create_connection(("127.0.0.1", both.app), PATIENCE_S) as plain:
                plain.sendall(b"this is not TLS")
                assert is_closed(plain)
        assert both.server.strangers.turned_away == 0


def test_the_rate_of_connections_is_limited_before_tls(monkeypatch) -> None:
    monkeypatch.setattr(listener, "AT_ONCE", 2.0)
    monkeypatch.setattr(listener, "PER_SECOND", 1e-6)
    with opened() as both, enter(both.page), handshake(both.app):
        with pytest.raises((ssl.SSLError, ConnectionError)):
            handshake(both.app)
        assert both.server.strangers.turned_away == 1


def test_a_silent_stranger_is_dropped_during_the_tls_handshake(monkeypatch) -> None:
    monkeypatch.setattr(address, "OPEN_S", 0.1)
    with opened() as both, socket.create_connection(("127.0.0.1", both.app), PATIENCE_S) as silent:
        assert is_closed(silent)


def test_no_listener_stays_open_if_the_other_cannot_listen(both: Both) -> None:
    page = GatewayAddress("127.0.0.1", free_port())
    with pytest.raises(ConfigError) as wrong:
        open_listeners([page, for_app(both.app)], {})
    assert wrong.value.code == "cannot-listen"
    page.open({}).close()


def test_a_listener_that_may_wait_opens_once_its_port_is_free(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.features.phone.gateway.server.BIND_AGAIN_S", 0.01)
    reports: list[str] = []
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with replace(for_app(port), on_bind=reports.append).open({}) as gateway:
            assert reports == gateway.failures and f"127.0.0.1:{port}" in reports[0]
            taken.close()
            until(lambda: reports[1:] == [""])
            assert has_pin(port, KEY.pin)


def test_a_retry_that_fails_otherwise_ends_neither_the_gateway_nor_the_retries(monkeypatch):
    monkeypatch.setattr("cluster.features.phone.gateway.server.BIND_AGAIN_S", 0.01)
    tries, reports = [], []

    def without_descriptor(*_):
        tries.append(None)
        raise OSError(errno.EMFILE, "Too many open files")

    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with open_listeners([for_app(0), replace(for_app(port), on_bind=reports.append)], {}) as gateway:
            with monkeypatch.context() as patch:
                patch.setattr("cluster.features.phone.gateway.server.Listener", without_descriptor)
                until(lambda: len(tries) > 1)
            assert has_pin(gateway.port, KEY.pin)
            taken.close()
            until(lambda: reports[1:] == [""])
            assert has_pin(port, KEY.pin)
