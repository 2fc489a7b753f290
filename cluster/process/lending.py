"""Both ends of an unlocked terminal: the running node that signs for the client, and the command that has no seed."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from cluster.admin.sessions import SESSION_ACTS, Sessions, token_digest
from cluster.errors import AuthenticationError, StateError
from cluster.keys.seed import Keys, TransportKey
from cluster.messages.codec import Identity
from cluster.process.control_socket import Reply, control_call
from cluster.process.driver import system_clock
from cluster.process.party import Party
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

__all__ = ["LentKeys", "keep_token", "kept_token", "lending", "lent_keys", "terminals", "token_file"]

TOKEN_BYTES = 32


def terminals(party: Party, keys: Keys) -> Sessions:
    """The unlocked terminals of a node; they speak for a client where its device has one with keys from its seed."""
    client = keys.beside("client")
    if party.need_roster().client(client.identity().public) is None:
        return Sessions(party.part.identity)
    return Sessions(party.part.identity, client.identity(), client.transport().secret)


def lending(sessions: Sessions) -> dict[str, Callable[[Mapping[str, object]], Reply]]:
    """What a node answers to unlocked terminals, and to those that want to be."""

    def handle(request: Mapping[str, object]) -> Reply:
        return sessions.handle(request, system_clock(), os.urandom(32))

    return dict.fromkeys(SESSION_ACTS, handle)


class LentKeys:
    """The keys of a device's client, used through its node for as long as this terminal is unlocked."""

    def __init__(self, node: DataDir, token: bytes, public: bytes) -> None:
        self._node = node
        self._token = token.hex()
        self.public = public

    def identity(self) -> Identity:
        """What signs letters."""
        return self

    def sign(self, message: bytes) -> bytes:
        """The signature of a letter that asks for a payment; AuthenticationError for any other."""
        return self._ask({"do": "client-says", "message": message.hex()}, "signature")

    def transport(self) -> TransportKey:
        """What opens the line to the coordinators."""
        return TransportKey(self._ask({"do": "client-line"}, "secret"))

    def _ask(self, request: dict[str, object], key: str) -> bytes:
        reply = control_call(self._node.control_socket, {**request, "token": self._token})
        return bytes.fromhex(str(reply[key]))


def token_file(node: DataDir) -> Path | None:
    """Where this terminal's token is: in memory where the system has a place for that; None without a terminal."""
    try:
        terminal = os.ttyname(sys.stdin.fileno())
    except (OSError, ValueError):
        return None
    runtime = Path(os.environ.get("XDG_RUNTIME_DIR", ""))
    folder = runtime if runtime.is_absolute() and runtime.is_dir() else node.path
    return (
        folder
        / f"assent-{node.network}-{token_digest(str(node.path).encode() + terminal.encode()).hex()[:16]}"
    )


def keep_token(path: Path, token: bytes) -> None:
    """For this terminal's next commands."""
    write_private(path, token)


def kept_token(node: DataDir) -> str:
    """This terminal's token, as a request carries it; "" where it has none."""
    path = token_file(node)
    return read_private(path).hex() if path is not None and path.exists() else ""


def lent_keys(client: DataDir, public: bytes) -> LentKeys | None:
    """The client's keys if this terminal is unlocked; None where the passphrase is wanted."""
    node = DataDir(client.root.parent, client.network)
    if client.root.name != "client" or not node.config_file.exists():
        return None
    path = token_file(node)
    if path is None or not path.exists():
        return None
    keys = LentKeys(node, read_private(path), public)
    try:
        keys.transport()
    except (AuthenticationError, StateError):
        path.unlink(missing_ok=True)
        return None
    return keys
