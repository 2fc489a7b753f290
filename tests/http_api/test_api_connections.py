"""Slow, idle, oversized and garbled requests end without harming others. A server that cannot start says why."""

from __future__ import annotations

import asyncio
import gc
import socket
import ssl
import subprocess
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from http.client import HTTPResponse, HTTPSConnection
from pathlib import Path

import pytest
from worlds.certificates import certificate
from worlds.http_api import Answer, ApiClient, PaperApi
from worlds.paper_money import Pocket
from worlds.waiting import eventually

from assent.http import app, connections, exporting
from assent.http.server import listening_socket
from cluster.errors import ConfigError

Connect = Callable[..., socket.socket]


@pytest.fixture
def connect() -> Iterator[Connect]:
    with ExitStack() as stack:

        def connected(port: int, sent: bytes = b"") -> socket.socket:
            peer = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=60))
            peer.sendall(sent)
            return peer

        yield connected


def head(client: ApiClient, method: str, path: str, *headers: str) -> bytes:
    lines = [f"{method} {client.path(path)} HTTP/1.1", "Host: api", f"Authorization: Bearer {client.token}"]
    return "\r\n".join([*lines, *headers, "", ""]).encode()


def answer(peer: socket.socket) -> Answer:
    with closing(HTTPResponse(peer)) as response:
        response.begin()
        return Answer.of(response)


def is_closed(peer: socket.socket) -> bool:
    """Wait until the server closes the connection, or sends something."""
    with suppress(ConnectionResetError):
        return not peer.recv(1)
    return True


def test_a_large_body_is_refused_before_it_has_arrived(
    api: PaperApi, client: ApiClient, connect: Connect
) -> None:
    before, too_large = api.log_head(), (413, "body-too-large")
    assert (
        answer(connect(api.port, head(client, "POST", "payments", "Content-Length: 1000001"))).error
        == too_large
    )
    chunked = head(client, "POST", "payments", "Transfer-Encoding: chunked")
    assert answer(connect(api.port, chunked + b"fffff\r\n" + b" " * 1_000_001)).error == too_large
    assert client.post("payments", b" " * 5_000_000).error == too_large
    assert client.post("payments", b" " * 1_000_000).error == (400, "invalid-body")
    stranger = ApiClient(api.port, "guess", client.wallet)
    asking = connect(
        api.port, head(stranger, "POST", "payments", "Content-Length: 9", "Expect: 100-continue")
    )
    assert asking.recv(12) == b"HTTP/1.1 401"
    assert api.log_head() == before


def test_what_is_not_http_gets_a_json_error(api: PaperApi, client: ApiClient, connect: Connect) -> None:
    for garbage in (
        b"hello\r\n\r\n",
        head(client, "POST", "payments", "Content-Length: -1"),
        head(client, "POST", "payments", "Transfer-Encoding: gzip"),
        head(client, "POST", "payments", "Transfer-Encoding: chunked") + b"xyz\r\n",
    ):
        assert answer(connect(api.port, garbage)).error == (400, "invalid-http")
    assert answer(connect(api.port, b"GET / HTTP/1.1\r\nX: " + b"x" * 20_000)).error == (
        431,
        "headers-too-large",
    )
    twice = head(client, "GET", "balance", f"Authorization: Bearer {client.token}")
    assert answer(connect(api.port, twice)).error == (401, "missing-token")
    upgrade = head(client, "GET", "balance", "Connection: Upgrade", "Upgrade: websocket")
    assert answer(connect(api.port, upgrade)).status == 200
    assert len(api.logged) == 1


def test_slow_headers_slow_bodies_and_idle_connections_end(
    api: PaperApi, client: ApiClient, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    used, slow_body = connect(api.port), connect(api.port)
    assert client.get("/v1/wallets").status == 200
    for owner, deadline in ((connections, "_HEADERS_S"), (connections, "_IDLE_S"), (app, "_BODY_S")):
        monkeypatch.setattr(owner, deadline, 0.5)
    used.sendall(head(client, "GET", "events?wait=1&after=" + client.get("events", limit=1000)["cursor"]))
    slow_body.sendall(head(client, "POST", "payments", "Content-Length: 99") + b"{")
    silent, slow_head = connect(api.port), connect(api.port, b"GET /healthz HTTP/1.1\r\nHost:")
    assert answer(slow_head).error == answer(slow_body).error == (408, "request-too-slow")
    assert answer(used)["events"] == []
    assert all(map(is_closed, (silent, used, slow_head, slow_body)))


def test_a_caller_that_does_not_read_loses_its_export(
    api: PaperApi, client: ApiClient, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    ended = []

    def endless(_: object) -> Iterator[str]:
        try:
            while True:
                yield "x" * 5_000
        finally:
            ended.append(True)

    monkeypatch.setattr(exporting, "csv_lines", endless)
    monkeypatch.setattr(connections, "_READ_REPLY_S", 0.2)
    for other in ("_HEADERS_S", "_IDLE_S"):
        monkeypatch.setattr(connections, other, 3_600)
    connect(api.port, head(client, "GET", "export.csv"))
    eventually(lambda: ended)


def test_idle_connections_give_way_and_one_token_cannot_take_all(
    pocket: Pocket, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connections, "_MOST_CONNECTIONS", 8)
    monkeypatch.setattr(connections, "_HEADERS_S", 600)
    with PaperApi(pocket).running() as api:
        client, other = api.client(), api.client()
        kept = connect(api.port, head(other, "GET", "balance"))
        assert answer(kept).status == 200
        unfinished = head(client, "POST", "addresses", "Content-Length: 2", "Expect: 100-continue")
        working = [connect(api.port, unfinished) for _ in range(3)]
        assert all(peer.recv(100).startswith(b"HTTP/1.1 100") for peer in working)
        assert client.get("balance").error == (429, "rate-limited")

        idle = [connect(api.port) for _ in range(30)]
        assert all(map(is_closed, idle[:26]))
        assert other.get("balance").status == 200
        kept.sendall(head(other, "GET", "balance"))
        assert answer(kept).status == 200
        for peer in working:
            peer.sendall(b"{}")
            assert answer(peer).error == (400, "invalid-body")


def test_tls_serves_and_unfinished_handshakes_give_way(
    pocket: Pocket, connect: Connect, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connections, "_MOST_CONNECTIONS", 8)
    monkeypatch.setattr(connections, "_HEADERS_S", 600)
    pem = certificate(tmp_path, "localhost")
    with PaperApi(pocket).running(certificate=pem, key=pem) as api:
        client, trusting = api.client(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trusting.load_verify_locations(pem)
        assert all(map(is_closed, [connect(api.port) for _ in range(12)][:4]))
        assert connect(api.port, head(client, "GET", "balance")).recv(4) != b"HTTP"
        with closing(HTTPSConnection("localhost", api.port, context=trusting)) as secure:
            secure.request("GET", client.path("balance"), headers={"Authorization": f"Bearer {client.token}"})
            assert Answer.of(secure.getresponse())["available_sats"] == 3_000_000
    assert [event.describe() for event in api.logged] == [
        f"HTTP API listening on https://127.0.0.1:{api.port}"
    ]


def test_a_closed_connection_is_freed_without_the_garbage_collector(api: PaperApi, connect: Connect) -> None:
    peer = connect(api.port, b"GET / HTTP/1.1\r\nHost: api\r\n\r\n")
    assert peer.recv(4096)
    [served] = [
        weakref.ref(each)
        for each in gc.get_objects()
        if type(each) is connections.Connection and each.client == peer.getsockname()
    ]
    gc.disable()
    try:
        peer.close()
        eventually(lambda: served() is None, lambda: "a reference cycle keeps the connection")
    finally:
        gc.enable()


def test_a_server_that_cannot_start_says_why(
    api: PaperApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refusal(**config: object) -> str:
        with pytest.raises(ConfigError) as raised, PaperApi(api.pocket).running(**config):
            pass
        return raised.value.code

    assert refusal(port=api.port) == "cannot-listen"
    one, other = certificate(tmp_path, "one"), certificate(tmp_path, "other")
    assert (
        refusal(certificate=one, key=other)
        == refusal(certificate=one, key=tmp_path / "no")
        == "invalid-certificate"
    )
    monkeypatch.delitem(sys.modules, "assent.http.connections")
    monkeypatch.setitem(sys.modules, "uvicorn", None)
    assert refusal() == "missing-extra"


def test_the_document_and_a_service_without_http_need_no_extra(tmp_path: Path) -> None:
    script = (
        "import sys; sys.modules.update(starlette=None, uvicorn=None, h11=None); import assent.service.commands; "
        "assert not any(name.startswith('assent.http') for name in sys.modules); "
        "from assent.__main__ import run; sys.exit(run(['service', 'openapi']))"
    )
    done = subprocess.run(
        [sys.executable, "-c", script],
        env={"HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr, list(tmp_path.iterdir())) == (0, "", [])
    assert '"openapi": "3.1.0"' in done.stdout


def test_a_caller_who_connects_just_as_the_server_stops_causes_no_error() -> None:
    errors = []

    async def stop_at_a_call(listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: errors.append(context))
        accepting = loop.create_task(connections.Connections(lambda *_: None, None).accept(listener))
        await asyncio.sleep(0)
        with socket.create_connection(listener.getsockname()):
            loop.call_soon(accepting.cancel)
            await asyncio.wait([accepting])
        assert accepting.cancelled()

    with listening_socket("the HTTP API", "127.0.0.1", 0) as listener:
        asyncio.run(stop_at_a_call(listener))
    assert errors == []
