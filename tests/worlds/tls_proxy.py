"""A certificate authority, a TLS proxy and a static web host, all on loopback."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from select import select

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID


class Authority:
    """An owner's authority, which like openssl's names no key usage. Processes trust it if SSL_CERT_FILE is `file`."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._key = folder, ec.generate_private_key(ec.SECP256R1())
        self.file = folder / "authority.crt"
        builder = self._builder("authority", self._key, 30)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), True)
        self.file.write_bytes(builder.sign(self._key, SHA256()).public_bytes(Encoding.PEM))

    def issue(self, name: str, days_left: int = 30) -> Path:
        """Return a PEM file with a key and its certificate."""
        key, file = ec.generate_private_key(ec.SECP256R1()), self._folder / f"{name}{days_left}.pem"
        names = x509.SubjectAlternativeName([x509.DNSName(name)])
        issued = self._builder(name, key, days_left).add_extension(names, False).sign(self._key, SHA256())
        secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        file.write_bytes(secret + issued.public_bytes(Encoding.PEM))
        return file

    def _builder(self, name, key, days_left):
        subject, issuer = (
            x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, n)]) for n in (name, "authority")
        )
        ends = datetime.now(UTC) + timedelta(days=days_left)
        return (
            x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number())
            .not_valid_before(ends - timedelta(days=90))
            .not_valid_after(ends)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), False)
        )


@dataclass
class TlsProxy:
    """Terminates TLS with `pem` and forwards to the loopback port `target`, or sends `reply`. All may be changed."""

    pem: Path
    target: int
    reply: bytes = b""
    listening: socket.socket = field(default_factory=lambda: socket.create_server(("127.0.0.1", 0)))

    @property
    def port(self) -> int:
        return self.listening.getsockname()[1]

    def __enter__(self) -> TlsProxy:
        threading.Thread(target=self._serve, daemon=True).start()
        return self

    def __exit__(self, *_) -> None:
        with self.listening, suppress(OSError):
            self.listening.shutdown(socket.SHUT_RDWR)

    def _serve(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(
                    target=self._forward, args=(self.listening.accept()[0],), daemon=True
                ).start()

    def _forward(self, plain: socket.socket) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.pem)
        with plain, suppress(OSError), context.wrap_socket(plain, server_side=True) as caller:
            if not (request := caller.recv(65_536)):
                return
            if self.reply:
                caller.sendall(self.reply)
                return
            with socket.create_connection(("127.0.0.1", self.target)) as target:
                target.sendall(request)
                while piece := (source := select([caller, target], [], [])[0][0]).recv(65_536):
                    (target if source is caller else caller).sendall(piece)


@contextmanager
def static_host(folder: Path) -> Iterator[ThreadingHTTPServer]:
    """Serve a folder. The server's `types` maps file suffixes to content types."""

    class Handler(SimpleHTTPRequestHandler):
        def __init__(self, *arguments):
            super().__init__(*arguments, directory=folder)

        def guess_type(self, path):
            return server.types.get(Path(path).suffix, "application/octet-stream")

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.types = {".mjs": "text/javascript", ".js": "application/javascript"}
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()
