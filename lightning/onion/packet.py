"""Wraps payloads into an onion packet, and peels one layer."""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from hashlib import sha256
from typing import NamedTuple

from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import ChaCha20

from curve import Point, Scalar, SecretScalar
from lightning.node_key import NodeKey, shared_secret
from lightning.onion.codes import Code
from lightning.wire.codec import Reader, WireError, bigsize

ROOM_BYTES = 1300
"""The bytes for all payloads, each with its length and its HMAC."""

MAC_BYTES = 32
_LAST = bytes(MAC_BYTES)


class Wrapped(NamedTuple):
    """An onion packet, and the secret shared with each hop. The secrets decrypt a failure."""

    packet: bytes
    secrets: tuple[bytes, ...]


class Peeled(NamedTuple):
    """Our layer of an onion. `payload` is None if it is malformed, and `inner` if we are the last hop."""

    shared_secret: bytes
    payload: bytes | None
    inner: bytes | None


class BadOnion(Exception):
    """The packet is not for this node and payment, so no failure can be encrypted for its sender."""

    def __init__(self, code: Code) -> None:
        super().__init__(code.name.lower())
        self.code = code


def masked(name: bytes, secret: bytes, data: bytes) -> bytes:
    """Return `data` XOR the stream of the key with this name."""
    return Cipher(ChaCha20(hmac.digest(name, secret, "sha256"), bytes(16)), None).encryptor().update(data)


def mac_of(name: bytes, secret: bytes, data: bytes) -> bytes:
    """Return the HMAC of `data` under the key with this name."""
    return hmac.digest(hmac.digest(name, secret, "sha256"), data, "sha256")


def framed_size(payload: bytes) -> int:
    """Return the bytes that a payload takes."""
    return len(bigsize(len(payload))) + len(payload) + MAC_BYTES


def wrap(
    hops: Sequence[tuple[bytes, bytes]], payment_hash: bytes, session: SecretScalar, room: int = ROOM_BYTES
) -> Wrapped:
    """Return the onion for pairs of node id and payload. `session` must be random and serve once.

    Raises:
        ValueError: the payloads do not fit, or a node id is no public key.
    """
    if not hops or sum(framed_size(payload) for _, payload in hops) > room:
        raise ValueError("the route does not fit into an onion")
    secrets = _shared_secrets([node for node, _ in hops], session)
    filler = b""
    for (_, payload), secret in zip(hops[:-1], secrets, strict=False):
        start = room - len(filler)
        filler = masked(b"rho", secret, bytes(start) + filler + bytes(framed_size(payload)))[start:]
    body, mac = masked(b"pad", session.expose(), bytes(room)), _LAST
    for (_, payload), secret in zip(reversed(hops), reversed(secrets), strict=True):
        plain = bigsize(len(payload)) + payload + mac + body
        body = masked(b"rho", secret, plain[: room - len(filler)]) + filler
        mac, filler = mac_of(b"mu", secret, body + payment_hash), b""
    return Wrapped(b"\x00" + session.point().to_bytes() + body + mac, secrets)


def peel(key: NodeKey, packet: bytes, payment_hash: bytes) -> Peeled:
    """Remove our layer from a packet. Raise BadOnion if it is not for us and this payment."""
    if packet[:1] != b"\x00":
        raise BadOnion(Code.INVALID_ONION_VERSION)
    try:
        ephemeral = Point.from_bytes(packet[1:34])
    except ValueError:
        raise BadOnion(Code.INVALID_ONION_KEY) from None
    secret, body = key.shared_secret(ephemeral), packet[34:-MAC_BYTES]
    if not hmac.compare_digest(packet[-MAC_BYTES:], mac_of(b"mu", secret, body + payment_hash)):
        raise BadOnion(Code.INVALID_ONION_HMAC)
    room = len(body)
    plain = masked(b"rho", secret, body + bytes(room))
    reader = Reader(plain[:room])
    try:
        payload, mac = reader.take(reader.bigsize()), reader.take(MAC_BYTES)
    except WireError:
        return Peeled(secret, None, None)
    if mac == _LAST:
        return Peeled(secret, payload, None)
    blinded = next_factor(ephemeral, secret) * ephemeral
    return Peeled(secret, payload, b"\x00" + blinded.to_bytes() + plain[-reader.left - room :][:room] + mac)


def _shared_secrets(nodes: Sequence[bytes], session: SecretScalar) -> tuple[bytes, ...]:
    secrets: list[bytes] = []
    ephemeral = session
    for node in nodes:
        if secrets:
            ephemeral = ephemeral.mul(next_factor(ephemeral.point(), secrets[-1]))
        secrets.append(shared_secret(ephemeral, Point.from_bytes(node)))
    return tuple(secrets)


def next_factor(ephemeral: Point, secret: bytes) -> Scalar:
    """Return the factor of the next hop's ephemeral key. It links two hops of a route, and guards no money."""
    return Scalar.from_bytes_reduced(sha256(ephemeral.to_bytes() + secret).digest())
