"""Lets commands sign without a passphrase after `assent unlock`: they show a token, and the running node signs."""

from __future__ import annotations

import os
import sys
import time
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from cluster.admin.control.requests import GetClientSecret, Request, SignAsClient
from cluster.admin.sessions import LONGEST_MS, token_digest
from cluster.errors import AuthenticationError, StateError
from cluster.io.presence import exists, is_dir, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.control_socket import control_call
from cluster.process.shells import current_shell
from cluster.protocol.keys.seed import TransportKey
from cluster.protocol.messages.codec import Identity
from cluster.protocol.messages.kinds import NO_ID

__all__ = ["LentKeys", "store_token", "stored_token", "lent_keys", "token_file"]

TOKEN_BYTES = 32


class LentKeys:
    """A substitute for the client's private keys after `assent unlock`. It asks the running node to sign."""

    def __init__(self, node: DataDir, token: bytes, public: bytes) -> None:
        self._node = node
        self._token = token
        self.public = public

    def identity(self) -> Identity:
        """Return this object itself, whose `sign` method has the running node sign as the client."""
        return self

    def sign(self, message: bytes) -> bytes:
        """Have the node sign a payment request, instruction or query. Raise AuthenticationError for other messages."""
        return bytes.fromhex(self._call(SignAsClient(message, self._token)).signature)

    def transport(self) -> TransportKey:
        """Fetch from the running node the client's secret key for encrypted connections to coordinators."""
        return TransportKey(bytes.fromhex(self._call(GetClientSecret(self._token)).secret))

    def _call[R: Struct](self, request: Request[R]) -> R:
        return request.parse_reply(control_call(self._node.control_socket, request.to_json()))


def token_file(node: DataDir) -> Path | None:
    """Return the path of this terminal's `assent unlock` token, or None if stdin is not a terminal with a live shell.

    The name depends on the shell too, because the next terminal reuses a closed one's device name. The file is in
    XDG_RUNTIME_DIR, which is normally in memory, or else in the node's data directory.
    """
    try:
        terminal = os.ttyname(sys.stdin.fileno())
    except (OSError, ValueError):
        return None
    shell = current_shell()
    if not shell:
        return None
    runtime = Path(os.environ.get("XDG_RUNTIME_DIR", ""))
    folder = runtime if runtime.is_absolute() and is_dir(runtime) else node.path
    name = token_digest(os.fsencode("\0".join((str(node.path), terminal, shell)))).hex()[:16]
    return folder / f"assent-{node.network}-{name}"


def store_token(path: Path, token: bytes) -> None:
    """Store an `assent unlock` token for this terminal's later commands, and delete the expired ones beside it."""
    for old in paths_in(path.parent, path.name[:-16] + "[0-9a-f]" * 16):
        with suppress(OSError):
            if time.time() - old.stat().st_mtime > LONGEST_MS / 1000:
                old.unlink()
    write_private(path, token)


def stored_token(node: DataDir) -> bytes:
    """Return this terminal's `assent unlock` token, or empty bytes if there is none."""
    path = token_file(node)
    return read_private(path) if path is not None and exists(path) else b""


def lent_keys(client: DataDir, public: bytes) -> LentKeys | None:
    """Return an object that signs through the running node, or None if this terminal has not been unlocked."""
    from cluster.protocol.requests.instructions import (
        sign_instruction,  # imported late: a node never needs it
    )

    node = DataDir(client.root.parent, client.network)
    if client.root.name != "client" or not exists(node.config_file):
        return None
    path = token_file(node)
    if path is None or not exists(path):
        return None
    keys = LentKeys(node, read_private(path), public)
    try:
        sign_instruction(keys, NO_ID, NO_ID, NO_ID)  # authorises nothing, since no cluster has this id
    except (AuthenticationError, StateError) as error:
        # The node lacks the key of a client that has taken over here, but the token still serves for approvals.
        if error.code not in ("passphrase-required", "no-client-on-device"):
            path.unlink(missing_ok=True)
        return None
    return keys
