"""Says whether a client has a state store, without loading the code for one."""

from __future__ import annotations

from pathlib import Path

from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.process.config import read_config

__all__ = ["NotKept", "former_stores_file", "must_keep", "pin_store", "unsettled_file", "uses_store"]

_SEEN: set[Path] = set()
"""The data directories that had a store when this process last found their files."""

_PINNED: set[Path] = set()


class NotKept(Waiting):
    """The store has not confirmed the log, so the act must not happen yet. Its records may still take effect."""


def must_keep(datadir: DataDir) -> bool:
    """Return True if acts must wait for the store. Every gate asks this, and not `uses_store`.

    A process outlives a folder that is deleted, moved or unmounted, and still has the acts that it withheld.
    """
    return datadir.path in _PINNED or uses_store(datadir) or datadir.path in _SEEN


def pin_store(datadir: DataDir) -> None:
    """Make `must_keep` True until this process ends, even if a backup from before the store replaces the folder."""
    _PINNED.add(datadir.path)


def uses_store(datadir: DataDir) -> bool:
    """Return True for a client with a state store. Deleting only its setting or only its role file changes nothing."""
    try:
        has_store = datadir.store_role_file.exists() or _is_configured(datadir)
    except FileNotFoundError:
        return False
    if has_store:
        _SEEN.add(datadir.path)
    else:
        _SEEN.discard(datadir.path)
    return has_store


def _is_configured(datadir: DataDir) -> bool:
    if b"state_store" not in datadir.config_file.read_bytes().replace(b"\0", b""):  # it may be UTF-16
        return False
    config = read_config(datadir)
    return config.role == "client" and config.state_store is not None


def former_stores_file(datadir: DataDir) -> Path:
    """Return the file that exists while a store does not know that the client has left it."""
    return datadir.path / "state-store.former"


def unsettled_file(datadir: DataDir) -> Path:
    """Return the file of what the client did and a store's log lacked. It stays when the client leaves the store."""
    return datadir.path / "state-store.unsettled"
