"""WebSocket clients that connect to a gateway over loopback, each with an identity key."""

from __future__ import annotations

from functools import partial

from nacl.signing import SigningKey
from websockets.sync.client import ClientConnection, connect
from worlds.waiting import eventually

from cluster.features.pairing.protocol.gateway import answer_to

COORDINATOR = b"c" * 32
SIGNATURE = b"s" * 64


class Key:
    """An identity key."""

    def __init__(self, seed: bytes) -> None:
        self._key = SigningKey(seed * 32)
        self.public = bytes(self._key.verify_key)

    def sign(self, message: bytes) -> bytes:
        return self._key.sign(message).signature


HOME, PHONE, STRANGER = Key(b"h"), Key(b"p"), Key(b"x")


def open_gateway(port: int, path: str = "/letters", **options: object) -> ClientConnection:
    return connect(
        f"ws://127.0.0.1:{port}{path}",
        compression=None,
        max_size=None,
        close_timeout=1,
        legacy=True,
        **options,
    )


def enter(port: int, key: Key = PHONE, path: str = "/letters") -> ClientConnection:
    """Connect to the gateway and answer its challenge with `key`."""
    line = open_gateway(port, path)
    line.send(answer_to(line.recv(), COORDINATOR, key))
    return line


until = partial(eventually, pause_s=0.005)
