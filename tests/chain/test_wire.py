"""The connection to an Electrum server: certificate checks and malformed replies."""

from __future__ import annotations

import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from socket import create_server, socket

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from worlds.waiting import PATIENCE_S

from chain.electrum import Electrum
from chain.source import ChainFault
from chain.wire import TextConnection
from cluster.process.hardening import raise_descriptors
from taproot import Network


@contextmanager
def served(answer: Callable[[socket], None], context: ssl.SSLContext | None = None) -> Iterator[int]:
    """Run a server on loopback with the given connection handler."""

    def serve() -> None:
        with suppress(OSError):
            while True:
                line, _ = listening.accept()
                with suppress(OSError):
                    answer(line if context is None else context.wrap_socket(line, server_side=True))

    with create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=serve, daemon=True).start()
        yield listening.getsockname()[1]


@pytest.fixture
def certified(tmp_path: Path) -> tuple[ssl.SSLContext, bytes]:
    """Create a self-signed certificate and compute its SHA-256."""
    key, name = (
        ec.generate_private_key(ec.SECP256R1()),
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "x")]),
    )
    now = datetime.now(UTC)
    made = (
        x509.CertificateBuilder(name, name, key.public_key(), 7, now, now + timedelta(days=1))
        .sign(key, hashes.SHA256())
    )  # fmt: skip
    plain = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    file = tmp_path / "both.pem"
    pem = serialization.Encoding.PEM
    file.write_bytes(key.private_bytes(pem, *plain) + made.public_bytes(pem))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    return context, sha256(made.public_bytes(serialization.Encoding.DER)).digest()


def test_only_the_certificate_that_was_named_is_taken(certified: tuple[ssl.SSLContext, bytes]) -> None:
    context, pin = certified
    with served(lambda line: line.sendall(b"hello\n"), context) as port:
        line = TextConnection("127.0.0.1", port, secure=True, pinned=pin)
        assert line.receive(time.monotonic() + PATIENCE_S) == b"hello"
        line.close()
        with pytest.raises(ChainFault, match=pin.hex()):
            TextConnection("127.0.0.1", port, secure=True, pinned=bytes(32))
        with pytest.raises(ChainFault, match="not signed by a trusted authority"):
            TextConnection("127.0.0.1", port, secure=True)


def test_a_server_without_tls_is_named_as_such() -> None:
    with (
        served(lambda line: line.sendall(b"hello, plainly\n")) as port,
        pytest.raises(ChainFault, match="tcp://"),
    ):
        TextConnection("127.0.0.1", port, secure=True)


@pytest.mark.parametrize(
    "said",
    [
        b"[]\n",
        b"{}\n",
        b"7\n",
        b'{"id": 0}\n',
        b'{"id": "x"}\n',
        b"\xff\n",
        b'{"id": 1e999}\n',
        b"[" * 9_000 + b"\n",
        b"",
    ],
)
def test_nonsense_is_a_fault_of_the_source(said: bytes, tmp_path: Path) -> None:
    def answer(line: socket) -> None:
        line.sendall(said * 3)
        line.close()

    def ask(port: int) -> None:
        Electrum(
            tmp_path / "headers", Network.REGTEST, TextConnection("127.0.0.1", port, secure=False)
        ).follow()

    with served(answer) as port, pytest.raises(ChainFault):
        ask(port)


def test_a_connection_works_while_a_thousand_others_are_open() -> None:
    raise_descriptors()
    with create_server(("127.0.0.1", 0)) as server, ExitStack() as stack:
        for _ in range(1_024):
            stack.enter_context(socket())
        with closing(TextConnection(*server.getsockname(), secure=False)) as connection:
            assert connection.is_quiet(0)
