# tier: quick
"""The phone app as the gateway serves it over HTTP and HTTPS, and as it is exported for a web host."""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import http.client
import json
import os
import socket
import ssl
from contextlib import ExitStack
from pathlib import Path

import pytest
from websockets.asyncio.client import connect
from worlds.certificates import certificate
from worlds.codes import has_code
from worlds.waiting import PATIENCE_S

from assent._device.phone.gateway import gateway_address
from assent._device.phone.page_files import page_folder, publish_page
from cluster.errors import ConfigError, StateError
from cluster.features.phone.gateway.page import Page
from cluster.features.phone.gateway.server import MAX_BYTES_IN_FLIGHT, Answer, GatewayServer, Tls
from cluster.process.settings.gateway_config import GatewayConfig


@pytest.fixture
def page(tmp_path: Path) -> Path:
    """Write a small phone app with its list of hashes, as a build does."""
    folder = tmp_path / "page"
    (folder / "views").mkdir(parents=True)
    (folder / "index.html").write_text("<!doctype html><title>Assent</title>")
    (folder / "views" / "home.mjs").write_text("export const one = 1;\n")
    (folder / "lib.wasm").write_bytes(bytes(5000))
    files = [path for path in folder.rglob("*") if path.is_file()]
    listed = {
        str(path.relative_to(folder)): {"sha256": hashlib.sha256(path.read_bytes()).hexdigest()}
        for path in files
    }
    (folder / "lib.wasm.gz").write_bytes(gzip.compress(bytes(5000)))
    (folder / "files.json").write_text(json.dumps(listed))
    release = hashlib.sha256((folder / "files.json").read_bytes()).hexdigest()
    (folder / "sw.js").write_text(f'const RELEASE = "{release}";\n')
    return folder


def got(line: http.client.HTTPConnection, path: str, **headers: str) -> tuple[int, dict[str, str], bytes]:
    line.request("GET", path, headers=headers)
    answer = line.getresponse()
    try:
        return answer.status, dict(answer.getheaders()), answer.read()
    finally:
        line.close()


def test_a_browser_gets_the_files_and_nothing_else(page: Path, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("not for you")
    with GatewayServer("127.0.0.1", 0, handlers={}, get=Page(page).get) as gateway:
        line = http.client.HTTPConnection("127.0.0.1", gateway.port, timeout=PATIENCE_S)
        status, headers, body = got(line, "/")
        assert (status, body) == (200, (page / "index.html").read_bytes())
        assert headers["Content-Type"].startswith("text/html")
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert got(line, "/views/home.mjs?release=1")[1]["Content-Type"].startswith("text/javascript")
        assert got(line, "/lib.wasm")[2] == bytes(5000)
        status, headers, body = got(line, "/lib.wasm", **{"Accept-Encoding": "gzip, br"})
        assert headers["Content-Encoding"] == "gzip"
        assert headers["Content-Type"] == "application/wasm"
        assert gzip.decompress(body) == bytes(5000)
        for path in (
            "/../secret",
            "/%2e%2e/secret",
            "/views",
            "/views/../index.html",
            "//etc/passwd",
            "/nothing",
        ):
            assert got(line, path)[0] == 404


def test_what_browsers_do_not_take_fills_no_memory() -> None:
    whole = Answer(bytes(MAX_BYTES_IN_FLIGHT // 4), {})
    ask = b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n"
    with (
        GatewayServer("127.0.0.1", 0, handlers={}, get=lambda path, headers: whole) as gateway,
        ExitStack() as lines,
    ):
        said = []
        for _ in range(6):
            line = lines.enter_context(
                socket.create_connection(("127.0.0.1", gateway.port), timeout=PATIENCE_S)
            )
            line.sendall(ask)
            said.append(line.recv(12))
        assert said == [b"HTTP/1.1 200"] * 4 + [b"HTTP/1.1 503"] * 2


def test_a_folder_without_a_page_is_none(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, check=lambda error: error.code == "phone-app-missing"):
        Page(tmp_path)


def test_it_is_written_for_a_web_host_and_again_over_an_older_one(page: Path, tmp_path: Path) -> None:
    folder = tmp_path / "host"
    release, count = publish_page(page, folder)
    assert release in (folder / "sw.js").read_text()
    assert count == len([path for path in folder.rglob("*") if path.is_file()]) == 6
    assert publish_page(page, folder) == (release, count)


def test_the_page_is_found_where_it_was_built(page: Path, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="make phone", check=has_code("phone-app-missing")):
        page_folder(tmp_path)
    (tmp_path / "build").mkdir()
    page.rename(tmp_path / "build" / "phone")
    assert page_folder(tmp_path) == tmp_path / "build" / "phone"


def test_an_altered_page_is_not_written(page: Path, tmp_path: Path) -> None:
    altered = page / "lib.wasm"
    altered.write_bytes(bytes(4999) + b"x")
    with pytest.raises(ConfigError, match=r"lib\.wasm", check=has_code("phone-app-damaged")):
        publish_page(page, tmp_path / "host")
    altered.write_bytes(bytes(5000))
    (page / "sw.js").write_text("const RELEASE = 'another';\n")
    with pytest.raises(ConfigError, match="another release", check=has_code("phone-app-damaged")):
        publish_page(page, tmp_path / "host")
    (page / "files.json").unlink()
    with pytest.raises(ConfigError, match="incomplete", check=has_code("phone-app-damaged")):
        publish_page(page, tmp_path / "host")
    assert not (tmp_path / "host").exists()


def test_what_else_lies_there_stays(page: Path, tmp_path: Path) -> None:
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos" / "cat.jpg").write_text("cat")
    with pytest.raises(StateError, check=lambda error: error.code == "directory-not-empty"):
        publish_page(page, tmp_path / "photos")
    assert os.listdir(tmp_path / "photos") == ["cat.jpg"]


def shown_by(port: int) -> str:
    return ssl.get_server_certificate(("localhost", port), timeout=PATIENCE_S).strip()


async def first_message(port: int, trust: ssl.SSLContext):
    """The threaded client can lose its request if its other thread is reading a TLS 1.3 session ticket."""
    async with connect(f"wss://localhost:{port}/letters", ssl=trust, open_timeout=PATIENCE_S) as line:
        return await line.recv()


def test_a_renewed_certificate_is_taken_up(page: Path, tmp_path: Path) -> None:
    file = certificate(tmp_path, "localhost")
    tls, first = Tls(file, file), file.read_text()

    async def hello(connection) -> None:
        await connection.send(b"hello", 5)

    with GatewayServer("127.0.0.1", 0, handlers={"/letters": hello}, get=Page(page).get, tls=tls) as gateway:
        trust = ssl.create_default_context(cafile=str(file))
        assert asyncio.run(first_message(gateway.port, trust)) == b"hello"
        assert (
            got(
                http.client.HTTPSConnection("localhost", gateway.port, context=trust, timeout=PATIENCE_S), "/"
            )[0]
            == 200
        )

        file.write_text("half written")
        tls.renew()
        assert shown_by(gateway.port) in first
        certificate(tmp_path, "localhost")
        tls.renew()
        assert shown_by(gateway.port) in file.read_text()


def test_a_certificate_that_is_none_is_said(tmp_path: Path) -> None:
    file = tmp_path / "cert.pem"
    for _ in range(2):
        with pytest.raises(ConfigError, match=r"cert\.pem", check=has_code("invalid-certificate")):
            Tls(file, file)
        file.write_text("no certificate")


@pytest.mark.parametrize("network", ["mainnet", "testnet4"])
def test_no_gateway_serves_the_page_where_money_counts(network: str) -> None:
    with pytest.raises(ConfigError, check=lambda error: error.code == "phone-app-not-allowed"):
        gateway_address(GatewayConfig(serves_page=True), network)
