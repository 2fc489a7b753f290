"""Removes the files that an interrupted copy or creation of a database leaves behind."""

from __future__ import annotations

from pathlib import Path

__all__ = ["remove_with_logs"]


def remove_with_logs(path: Path) -> None:
    """Delete a database file and its `-wal`, `-shm` and `-journal` files, if they exist."""
    for suffix in ("", "-wal", "-shm", "-journal"):
        path.with_name(path.name + suffix).unlink(missing_ok=True)
