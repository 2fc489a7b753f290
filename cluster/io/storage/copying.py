"""Removes the files that an interrupted copy or creation of a database leaves behind."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

__all__ = ["remove_with_logs"]


def remove_with_logs(path: Path) -> None:
    """Delete a database file and its `-wal`, `-shm` and `-journal` files, if they exist."""
    for leftover in _with_logs(path):
        leftover.unlink(missing_ok=True)


def _with_logs(path: Path) -> Iterable[Path]:
    return (
        path,
        path.with_name(path.name + "-wal"),
        path.with_name(path.name + "-shm"),
        path.with_name(path.name + "-journal"),
    )
