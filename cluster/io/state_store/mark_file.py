"""Keeps a file next to the database that notes how much of the record log the remote state store has acknowledged."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import StateError
from cluster.io.state_store.mark import MARK_BYTES, Mark, decode_mark, encode_mark

__all__ = ["MARK_NAME", "MarkFile", "marked_height"]

MARK_NAME = "state-store.mark"


def marked_height(directory: Path) -> int:
    """Return how many records a data directory's mark counts as acknowledged, or 0. This needs no keys."""
    try:
        data = (directory / MARK_NAME).read_bytes()
    except OSError:
        return 0
    return decode_mark(data, owner_tag=data[:16]).head.height


class MarkFile:
    """The local file that notes the last write acknowledged by a remote state store, to detect the store's rollback."""

    def __init__(self, directory: Path, owner_tag: bytes) -> None:
        """Locate the file in the data directory `directory`, without opening it. `owner_tag` identifies the backup."""
        self.path = directory / MARK_NAME
        self._tag = owner_tag

    def read(self) -> Mark:
        """Return how far the remote backup was acknowledged, or `Mark()` if the file is missing, corrupt or foreign."""
        try:
            with self.path.open("rb") as file:
                return decode_mark(file.read(MARK_BYTES + 1), self._tag)
        except FileNotFoundError:
            return Mark()
        except OSError as error:
            raise StateError(f"{self.path}: {(error.strerror or '').lower()}") from None

    def write(self, mark: Mark, *, durable: bool = False) -> None:
        """Save the record count and hash that the remote state store just acknowledged. Raise OSError on failure."""
        flags = os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
        descriptor = os.open(self.path, flags, 0o600)
        try:
            os.pwrite(descriptor, encode_mark(mark, self._tag), 0)
            if durable:
                os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def forget(self) -> None:
        """Delete the file, before the state store is rewritten from scratch."""
        self.path.unlink(missing_ok=True)
