"""Says whether a client has a state store, without loading the code for one."""

from __future__ import annotations

from pathlib import Path

from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.process.config import read_config

__all__ = ["NotKept", "former_stores_file", "unsettled_file", "uses_store"]


class NotKept(Waiting):
    """The store has not confirmed the log, so the act must not happen yet. Its records may still take effect."""


def uses_store(datadir: DataDir) -> bool:
    """Return True for a client with a state store. Deleting only its setting or only its role file changes nothing."""
    if datadir.store_role_file.exists():
        return True
    try:
        if b"state_store" not in datadir.config_file.read_bytes().replace(b"\0", b""):  # it may be UTF-16
            return False
    except FileNotFoundError:
        return False
    config = read_config(datadir)
    return config.role == "client" and config.state_store is not None


def former_stores_file(datadir: DataDir) -> Path:
    """Return the file that exists while a store does not know that the client has left it."""
    return datadir.path / "state-store.former"


def unsettled_file(datadir: DataDir) -> Path:
    """Return the file of what the client did and a store's log lacked. It stays when the client leaves the store."""
    return datadir.path / "state-store.unsettled"
