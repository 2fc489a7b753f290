"""The TLS key of the gateway's listener for the Android app, and the file that holds its pin.

The app trusts no certificate authority. It compares the key with the pin in the gateway's address. The key derives
from the coordinator's seed, so the pin is the same during pairing, after a restart and after a recovery.

The file holds the pin as 50 digits in base 36 and a newline, and the gateway writes it again when it starts.
"""

from __future__ import annotations

import hmac
import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat

from cluster.errors import ConfigError, StateError
from cluster.features.pairing.protocol.gateway import is_pin, pin_of
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file, write_public

__all__ = ["AppKey", "certificate_pin", "store_pin", "stored_pin"]

_P256_ORDER = bytes.fromhex("ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551")

# An ECPrivateKey of RFC 5915 on the curve P-256, before and after its 32 secret bytes.
_DER_HEAD = bytes.fromhex("30310201010420")
_DER_TAIL = bytes.fromhex("a00a06082a8648ce3d030107")

_NAME = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "gateway")])
_VALID_FROM = datetime(2020, 1, 1, tzinfo=UTC)
_NO_EXPIRY = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)  # RFC 5280, section 4.1.2.5


class AppKey:
    """A P-256 key for TLS. `pin` is the hash by which the app recognises it."""

    __slots__ = ("_key", "pin")

    def __init__(self, secret: bytes) -> None:
        """Derive the key from `secret`, which is `Keys.gateway_key()` of the coordinator."""
        key = serialization.load_der_private_key(_DER_HEAD + _scalar(secret) + _DER_TAIL, password=None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        self._key = key
        self.pin = pin_of(key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))

    def server_context(self) -> ssl.SSLContext:
        """Return a TLS 1.3 context with this key and a self-signed certificate. Raise ConfigError on failure."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.num_tickets = 0  # without resumption, the key is proved in every handshake
        key = self._key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, serialization.NoEncryption())
        # `ssl` loads only from paths. A pipe keeps the key off every disk, and the sandbox lets it be read.
        try:
            with _piped(self._certificate()) as certificate_path, _piped(key) as key_path:
                context.load_cert_chain(certificate_path, key_path)
        except OSError as error:
            raise ConfigError(
                f"the gateway cannot load its TLS key through /dev/fd ({error.strerror}); mount /dev and /proc",
                code="invalid-certificate",
            ) from None
        return context

    def _certificate(self) -> bytes:
        builder = x509.CertificateBuilder(
            issuer_name=_NAME,
            subject_name=_NAME,
            public_key=self._key.public_key(),
            serial_number=1,
            not_valid_before=_VALID_FROM,
            not_valid_after=_NO_EXPIRY,
        )
        return builder.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM)


def certificate_pin(certificate: bytes) -> str:
    """Return the pin of the key in a DER certificate from a peer, or "" if it cannot be read."""
    try:
        key = x509.load_der_x509_certificate(certificate).public_key()
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        return ""
    return pin_of(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))


def store_pin(coordinator: DataDir, pin: str) -> None:
    """Store the pin in the coordinator's data directory, so that commands can show links without the passphrase."""
    with suppress(StateError):
        if stored_pin(coordinator) == pin:
            return
    write_public(_pin_file(coordinator), f"{pin}\n".encode())


def stored_pin(coordinator: DataDir) -> str:
    """Return the stored pin. Raise StateError if it is missing or damaged."""
    file = _pin_file(coordinator)
    pin = read_file(file).decode("ascii", "replace").strip() if exists(file) else ""
    if not is_pin(pin):
        raise StateError(
            f"{file} is missing or damaged; the gateway writes it when it starts, so run `assent stop` and "
            "`assent run --background`",
            code="no-gateway-pin",
        )
    return pin


@contextmanager
def _piped(data: bytes) -> Iterator[str]:
    """Yield a path from which `data` can be read once. It must fit into a pipe's buffer."""
    reader, writer = os.pipe()
    try:
        with open(writer, "wb") as pipe:
            pipe.write(data)
        yield f"/dev/fd/{reader}"
    finally:
        os.close(reader)


def _pin_file(coordinator: DataDir) -> Path:
    return coordinator.path / "gateway.pin"


def _scalar(secret: bytes) -> bytes:
    """Return the first valid P-256 key in a sequence derived from `secret`. One in 2^32 is invalid."""
    candidate = secret
    while not bytes(32) < candidate < _P256_ORDER:
        candidate = hmac.digest(candidate, b"assent/gateway/next key", "sha256")
    return candidate
