"""Inputs and peers for tests of the Lightning wire: recorded messages, lnd's source, and sessions without sockets."""

from __future__ import annotations

import json
import os
from functools import cache
from pathlib import Path

import pytest
from worlds.lnd import version

from curve import SecretScalar, tagged_hash
from lightning.wire.features import OUR_FEATURES, feature_vector
from lightning.wire.messages import Init, encode_message
from lightning.wire.noise import Handshake
from lightning.wire.session import Session

TRANSCRIPTS = Path(__file__).parents[1] / "lightning" / "transcripts"
SAMPLES = Path(__file__).parents[1] / "lightning" / "wire" / "samples.json"
INIT = encode_message(Init(b"", feature_vector(OUR_FEATURES)))


@cache
def samples() -> dict[str, bytes]:
    """Return one message of each type that lnd 0.21.3 sent or accepted on regtest, by sender and type number."""
    return {name: bytes.fromhex(text) for name, text in json.loads(SAMPLES.read_text()).items()}


def transcribed() -> list[bytes]:
    """Return every message of the recorded conversations with lnd."""
    lines = (
        json.loads(line) for file in TRANSCRIPTS.glob("*.jsonl") for line in file.read_text().splitlines()
    )
    return [bytes.fromhex(line["hex"]) for line in lines if "hex" in line]


def lnd_source(path: str) -> str:
    """Return a file of lnd's Go module, or skip the calling test."""
    modules = (
        os.environ.get("GOMODCACHE") or Path(os.environ.get("GOPATH") or Path.home() / "go") / "pkg" / "mod"
    )
    file = Path(modules) / "github.com" / "lightningnetwork" / f"lnd@{version()}" / path
    if not file.is_file():
        pytest.skip(f"needs lnd's source at {file}: make peers")
    return file.read_text()


def key_of(name: str) -> SecretScalar:
    return SecretScalar.from_bytes(tagged_hash("test/bolt8", name.encode()))


class RawPeer:
    """The initiator of a completed handshake with `session`. It can send any plaintext."""

    def __init__(self, init: bytes | None = INIT) -> None:
        self.session = Session("regtest", key_of("host"), key_of("host's ephemeral"), None, 0)
        handshake = Handshake(key_of("peer"), key_of("peer's ephemeral"), key_of("host").point())
        self.session.receive(handshake.greeting, 0)
        self.session.receive(handshake.read(self._take(handshake.needs)), 0)
        self.cipher = handshake.cipher
        if init is not None:
            self.send(init)
            self.heard()

    def send(self, plain: bytes, now_s: float = 0):
        """Return the messages that the session makes of this one."""
        return self.session.receive(self.cipher.write(plain), now_s)

    def heard(self) -> list[bytes]:
        """Return the plaintext of all that the session has sent since the last call."""
        parts = []
        while self.session.outgoing:
            parts.append(self.cipher.read(self._take(self.cipher.needs)))
        return parts[1::2]

    def _take(self, size: int) -> bytes:
        data = bytes(self.session.outgoing[:size])
        del self.session.outgoing[:size]
        return data
