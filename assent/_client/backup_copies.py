"""Track whether each wallet's backup has been copied off the node's disk, so that `assent doctor` can warn."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private

__all__ = ["has_copy_outside", "store_copy"]


def store_copy(datadir: DataDir, wallet_id: str, copy: Path) -> None:
    """Record the path of a verified backup copy, if it is on another disk than `datadir`."""
    if copy.exists() and os.stat(copy).st_dev != os.stat(datadir.path).st_dev:
        write_private(_marker(datadir, wallet_id), f"{copy.absolute()}\n".encode())


def has_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Return True if a copy of the wallet's backup was ever verified on another disk."""
    return _marker(datadir, wallet_id).exists()


def _marker(datadir: DataDir, wallet_id: str) -> Path:
    return datadir.backup_dir / f"{wallet_id[:16]}.outside"
