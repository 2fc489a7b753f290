"""Write files to removable media, which may be unplugged at any time and may support neither modes nor hard links."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import is_dir, is_file, is_symlink
from cluster.io.storage.files import move, sync

__all__ = ["check_folder", "check_writable", "write"]


def check_folder(folder: Path) -> None:
    """Raise StateError unless files can be written into `folder`."""
    if not is_dir(folder):
        raise StateError(
            f"{folder}: no such folder; check the path and that the drive is mounted", code="folder-missing"
        )
    if not os.access(folder, os.W_OK):
        raise StateError(f"{folder}: the folder is not writable; choose another", code="not-writable")


def check_writable(path: Path, beginning: bytes) -> None:
    """Raise StateError if `path` cannot be written, or if writing would overwrite an unrelated file.

    An existing file may be overwritten only if it is a regular file that starts with the magic bytes
    `beginning`.
    """
    check_folder(path.parent)
    if not os.path.lexists(path):
        return
    if is_file(path) and not is_symlink(path):
        with path.open("rb") as file:
            if file.read(len(beginning)) == beginning:
                return
    raise StateError(f"{path} already exists and has other content; choose another name", code="file-exists")


def write(path: Path, data: bytes, *, beginning: bytes) -> None:
    """Write a file atomically and flush it to the drive.

    To protect unrelated files, an existing file is replaced only if it starts with the magic bytes `beginning`.
    """
    check_writable(path, beginning)
    temporary = path.with_name(f".assent-{os.urandom(6).hex()}.new")
    try:
        with temporary.open("xb") as file:
            try:
                file.write(data)
                file.flush()
                sync(file.fileno())
                move(temporary, path, replace=True)
                sync(file.fileno())  # FAT stores the file size in the directory entry
            finally:
                temporary.unlink(missing_ok=True)
    except OSError as error:
        raise StateError(
            f"cannot write {path}: {(error.strerror or 'failed').lower()}", code="write-failed"
        ) from None
