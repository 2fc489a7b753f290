"""Track whether each wallet's backup has been copied off the node's disk, so that `assent doctor` can warn."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private
from cluster.wallets.backup import Sharing

__all__ = ["has_complete_copy_outside", "has_copy_outside", "has_shares_outside", "store_copy"]


def store_copy(
    datadir: DataDir, wallet_id: str, copy: Path, *, is_complete: bool, shares: Sharing | None
) -> None:
    """Record the path of a verified backup copy, if it is on another disk than `datadir`.

    `is_complete` says that the copy has every owner's acknowledgement, and `shares` which shares it restores.
    """
    if copy.exists() and os.stat(copy).st_dev != os.stat(datadir.path).st_dev:
        kinds = ["outside", "complete"] if is_complete else ["outside"]
        for kind in kinds + ([f"shares-{shares.epoch}"] if shares else []):
            write_private(_marker(datadir, wallet_id, kind), f"{copy.absolute()}\n".encode())


def has_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Return True if a copy of the wallet's backup was ever verified on another disk."""
    return _marker(datadir, wallet_id, "outside").exists()


def has_complete_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Return True if such a copy is known to have every owner's acknowledgement."""
    return _marker(datadir, wallet_id, "complete").exists()


def has_shares_outside(datadir: DataDir, wallet_id: str, share_epoch: int) -> bool:
    """Return True if such a copy is known to restore the shares of this epoch."""
    return share_epoch == 1 or _marker(datadir, wallet_id, f"shares-{share_epoch}").exists()


def _marker(datadir: DataDir, wallet_id: str, kind: str) -> Path:
    return datadir.backup_dir / f"{wallet_id[:16]}.{kind}"
