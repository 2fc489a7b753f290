"""Files on a stick that may be pulled at any moment, and whose file system may know neither modes nor links."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import StateError
from cluster.storage.files import move, sync

__all__ = ["check_place", "write"]


def check_place(path: Path, beginning: bytes) -> None:
    """StateError unless the name is free, or belongs to a file that begins like ours."""
    if not path.parent.is_dir():
        raise StateError(f"{path.parent}: there is no such folder; check the path, and that the stick is in")
    if not os.access(path.parent, os.W_OK):
        raise StateError(f"{path.parent}: this folder cannot be written to; choose another")
    if not os.path.lexists(path):
        return
    if path.is_file() and not path.is_symlink():
        with path.open("rb") as file:
            if file.read(len(beginning)) == beginning:
                return
    raise StateError(f"{path}: something else has this name, and is not overwritten; choose another")


def write(path: Path, data: bytes, *, beginning: bytes) -> None:
    """Write beside the place, sync, and move there; only a file with this beginning is replaced."""
    check_place(path, beginning)
    beside = path.with_name(f".assent-{os.urandom(6).hex()}.new")
    try:
        with beside.open("xb") as file:
            try:
                file.write(data)
                file.flush()
                sync(file.fileno())
                move(beside, path, replace=True)
                sync(file.fileno())  # FAT keeps a file's size with its name
            finally:
                beside.unlink(missing_ok=True)
    except OSError as error:
        raise StateError(f"{path}: cannot be written ({(error.strerror or 'failed').lower()})") from None
