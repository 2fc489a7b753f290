"""Says whether a client has a state store, without loading the code for one."""

from __future__ import annotations

import math
import time
from pathlib import Path

from cluster.errors import Waiting
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import read_config

__all__ = [
    "NotKept",
    "note_leaving",
    "forget_store",
    "former_stores_file",
    "must_keep",
    "pin_store",
    "unsettled_file",
    "uses_store",
]

_SEEN: dict[Path, float] = {}
"""The data directories in which this process has seen a store, each with when it had last left one by then."""


class NotKept(Waiting):
    """The store has not confirmed the log, so the act must not happen yet. Its records may still take effect."""


def uses_store(datadir: DataDir) -> bool:
    """Return True for a client with a state store. Deleting only its setting or only its role file changes nothing."""
    left_at_ns = _left_at_ns(datadir)
    if not (exists(datadir.store_role_file) or _is_configured(datadir)):
        return False
    if left_at_ns > _SEEN.get(datadir.path, -1):
        _SEEN[datadir.path] = left_at_ns
    return True


def must_keep(datadir: DataDir) -> bool:
    """Return True if acts must wait for the store. Every gate asks this, and not `uses_store`.

    A process outlives a folder that is deleted, moved or replaced by a backup, and still has the acts that it withheld.
    So only `store leave` frees it from a store that it has seen.
    """
    if uses_store(datadir):
        return True
    seen = _SEEN.get(datadir.path)
    return seen is not None and _left_at_ns(datadir) <= seen


def pin_store(datadir: DataDir) -> None:
    """Keep `must_keep` True even after `store leave`, in a process that then starts again."""
    _SEEN[datadir.path] = math.inf


def forget_store(datadir: DataDir) -> None:
    """Forget what this process has seen, as at a start."""
    _SEEN.pop(datadir.path, None)


def note_leaving(datadir: DataDir) -> None:
    """Tell running processes that the owner has turned the store off. Call this afterwards, under the client's lock."""
    write_private(_left_file(datadir), b"%d" % max(_left_at_ns(datadir) + 1, time.time_ns()))


def _left_at_ns(datadir: DataDir) -> int:
    try:
        return int(_left_file(datadir).read_bytes())
    except (OSError, ValueError):
        return 0


def _left_file(datadir: DataDir) -> Path:
    return datadir.path / "state-store.left"


def _is_configured(datadir: DataDir) -> bool:
    try:
        if b"state_store" not in datadir.config_file.read_bytes().replace(
            b"\0", b""
        ):  # UTF-16 must fail below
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
