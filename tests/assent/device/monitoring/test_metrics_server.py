"""`assent metrics` keeps balances private, and answers whatever other connections do."""

from __future__ import annotations

import json
import signal
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

import pytest
from e2e.warm import Warm
from worlds.certificates import certificate

from assent._device.http_server import MAX_CONNECTIONS
from assent._device.monitoring.checks import REASON_TEXTS, ReasonCode
from assent._device.monitoring.server import read_endpoint
from assent._device.processes.program import program
from assent.cli.commands import run
from cluster.errors import ClusterError
from cluster.io.storage.files import write_private

TOKEN = "a-token-of-some-length"


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the data directory of a node that is not running, a token and a certificate."""
    root = tmp_path_factory.mktemp("metrics")
    write_private(root / "token", f"{TOKEN}\n".encode())
    words = ["init", "--role", "node", "--name", "a", "--network", "regtest", "--kdf-memory", "19", "--json"]
    assert run([*words, "--datadir", str(root / "a"), "--passphrase-file", str(root / "token")]) == 0
    certificate(root, "localhost").rename(root / "tls.pem")
    return root


@contextmanager
def serving(root: Path, *more: object) -> Iterator[int]:
    words = ["metrics", "--json", "--datadir", root / "a", "--listen", "127.0.0.1:0", *more]
    process = Warm([*program(), *map(str, words)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    try:
        ready = json.loads(process.stdout.readline())
        assert Path(ready["token_file"]).is_file()
        yield int(ready["url"].split(":")[2].removesuffix("/metrics"))
    finally:
        process.send_signal(signal.SIGTERM)
        _, errors = process.communicate()
    assert (process.returncode, len(errors.splitlines())) == (0, 1), errors.decode()


def ask(connection: HTTPConnection, path: str, method: str = "GET", **headers: str) -> tuple[int, bytes]:
    connection.request(method, path, headers=headers)
    with connection.getresponse() as response:
        return response.status, response.read()


def is_closed(connection: socket.socket) -> bool:
    with suppress(ConnectionResetError):
        return connection.recv(1) == b""
    return True


def fill_with_idle_connections(stack: ExitStack, port: int) -> list[socket.socket]:
    """Open more connections than the cap. The timeout is below the server's own, which would close them anyway."""
    return [
        stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=8))
        for _ in range(MAX_CONNECTIONS + 5)
    ]


def test_it_answers_on_loopback_beside_idle_and_slow_connections(root: Path) -> None:
    with ExitStack() as stack, serving(root, "--token-file", root / "token") as port:
        idle = fill_with_idle_connections(stack, port)
        idle[-1].sendall(b"GET /metr")
        connection = HTTPConnection("127.0.0.1", port, timeout=8)
        status, text = ask(connection, "/metrics", Authorization=f"Bearer {TOKEN}")
        assert (status, b'assent_up{name="a",role="node"} 0.0' in text) == (200, True)
        assert all(map(is_closed, idle[:5]))
        status, text = ask(connection, "/healthz?probe")
        assert (status, json.loads(text)["reasons"][0]["code"]) == (503, "not-running")
        assert ask(connection, "/metrics", "HEAD", Authorization=f"Bearer {TOKEN}") == (200, b"")
        refusals = [
            ask(connection, "/"),
            ask(connection, "/metrics", "DELETE"),
            ask(connection, "/metrics", Host="page.example"),
            ask(connection, "/metrics", Padding="x" * 9_000),
        ]
        assert [(status, json.loads(body)["error"]["code"]) for status, body in refusals] == [
            *(
                (404, "not-found"),
                (405, "method-not-allowed"),
                (401, "invalid-token"),
                (400, "malformed-request"),
            ),
        ]


def test_without_a_token_file_it_makes_one_and_keeps_it(root: Path) -> None:
    file = root / "a" / "regtest" / "metrics.token"
    with serving(root):
        token = file.read_text().strip()
    assert (file.stat().st_mode & 0o777, len(token)) == (0o600, 64)
    with serving(root) as port:
        connection = HTTPConnection("127.0.0.1", port, timeout=8)
        assert ask(connection, "/metrics")[0] == 401
        assert ask(connection, "/metrics", Authorization=f"Bearer {token}")[0] == 200
        status, text = ask(connection, "/healthz")
    health = json.loads(text)
    assert (status, set(health)) == (503, {"ok", "reasons"})
    assert health["reasons"] == [
        {"code": "not-running", "role": "node", "text": REASON_TEXTS[ReasonCode.NOT_RUNNING]}
    ]


def test_with_tls_and_a_token_only_the_health_is_open(root: Path) -> None:
    pem, context = root / "tls.pem", ssl.create_default_context(cafile=root / "tls.pem")
    context.check_hostname = False
    options = ("--certificate", pem, "--key", pem, "--token-file", root / "token")
    with ExitStack() as stack, serving(root, *options) as port:
        idle = fill_with_idle_connections(stack, port)
        idle[-1].sendall(b"GET /metrics HTTP/1.1\r\n\r\n")
        connection = HTTPSConnection("127.0.0.1", port, timeout=8, context=context)
        given = ("", "Bearer", f"Bearer {TOKEN[:-1]}", f"Basic {TOKEN}", "Bearer é", f"Bearer {TOKEN}")
        assert [ask(connection, "/metrics", Authorization=value)[0] for value in given] == [401] * 5 + [200]
        assert ask(connection, "/healthz")[0] == 503
        assert all(map(is_closed, idle[:5]))


@pytest.mark.parametrize(
    ("listen", "files", "code"),
    [
        ("0.0.0.0:8734", (None, None, "token"), "metrics-need-tls"),
        ("[::]:8734", (None, None, "token"), "metrics-need-tls"),
        ("127.0.0.1:8734", ("tls.pem", None, "token"), "invalid-certificate"),
        ("127.0.0.1:8734", ("token", "token", "token"), "invalid-certificate"),
        ("127.0.0.1:8734", (None, None, "a/regtest/config.yaml"), "invalid-token-file"),
        ("node.example:8734", (None, None, "token"), "invalid-endpoint"),
    ],
)
def test_unsafe_settings_are_refused_before_anything_listens(
    root: Path, listen: str, files, code: str
) -> None:
    with pytest.raises(ClusterError) as refused:
        read_endpoint(listen, *(name and root / name for name in files))
    assert refused.value.code == code


def test_a_port_in_use_is_an_error(root: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        listen = f"127.0.0.1:{taken.getsockname()[1]}"
        assert run(["metrics", "--json", "--datadir", str(root / "a"), "--listen", listen]) == 3
    assert json.loads(capsys.readouterr().out)["error"]["code"] == "metrics-cannot-listen"
