"""The anchor: a small file, ideally on another disk, that stores the log head in order to detect a rollback.

It is rewritten after each commit and before any message is sent, with a MAC under a key derived from the seed:

    "assent/anchor/1" (15) | lineage (4) | height (8) | head (32) | HMAC-SHA256 of all preceding bytes (32)

Numbers are big-endian. The file is not secret. To hide a rollback of the database, an attacker must roll it back too.
"""

from __future__ import annotations

import hmac
import os
import stat
from hashlib import sha256
from pathlib import Path

from cluster.errors import ConfigError, StateError, StorageFault
from cluster.io.presence import exists
from cluster.io.storage.files import read_file, write_public
from cluster.protocol.records.log import GENESIS, Anchored, Head

__all__ = ["Anchor", "check_new_anchor"]

_MAGIC = b"assent/anchor/1"
_MAC_BYTES = 32
_SIZE = len(_MAGIC) + 4 + 8 + 32 + _MAC_BYTES
_READ_BYTES = 4096


def check_new_anchor(path: Path) -> None:
    """Raise StateError unless an anchor file (rollback detection) can be created at `path`, safe from other users."""
    if exists(path):
        raise StateError(f"{path}: already exists; each node needs its own guard file", code="file-exists")
    try:
        mode = os.stat(path.parent).st_mode
    except OSError as error:
        text = f"{path.parent}: {(error.strerror or 'cannot be read').lower()}"
        if isinstance(error, FileNotFoundError):
            raise StateError(text, code="file-not-found") from None
        raise StateError(text, code="file-unreadable") from None
    if not stat.S_ISDIR(mode):
        raise StateError(f"{path.parent}: not a directory", code="not-a-directory")
    if mode & 0o022:
        raise StateError(
            f"{path.parent}: is writable by other users, who could hide a rollback by restoring an older guard file; "
            "run `chmod go-w` on it",
            code="insecure-permissions",
        )
    if not os.access(path.parent, os.W_OK | os.X_OK):
        raise StateError(
            f"{path.parent}: is not writable; choose another directory for the guard file",
            code="not-writable",
        )


class Anchor:
    """A file, ideally on another disk, that notes the newest record, to detect a database restored from backup."""

    __slots__ = ("_key", "path")

    def __init__(self, path: Path, key: bytes) -> None:
        """Set the path and the 32-byte MAC key (`Keys.anchor_key`). No file is accessed."""
        self.path = path
        self._key = key

    def read(self) -> Anchored:
        """Return the saved record count and hash. If the file is unusable, the result's `fault` says why."""
        if not exists(self.path):
            return Anchored(fault=f"{self.path} is missing")
        try:
            raw = read_file(self.path, max_bytes=_READ_BYTES)
        except StateError as error:
            return Anchored(fault=str(error))
        body, mac = raw[:-_MAC_BYTES], raw[-_MAC_BYTES:]
        if len(raw) != _SIZE or not body.startswith(_MAGIC):
            return Anchored(fault=f"{self.path} is damaged or is not a guard file")
        if not hmac.compare_digest(mac, self._mac(body)):
            return Anchored(fault=f"{self.path} is damaged or belongs to another node")
        lineage, height, head = body[15:19], body[19:27], body[27:]
        return Anchored(Head(int.from_bytes(height, "big"), head), int.from_bytes(lineage, "big"), "")

    def check_file(self) -> None:
        """Raise ConfigError if `write` would overwrite an unrelated file. A merely damaged anchor file is accepted."""
        try:
            size = self.path.stat().st_size
            raw = read_file(self.path, max_bytes=_READ_BYTES) if size <= _READ_BYTES else b""
        except (OSError, StateError):
            return  # there is no readable file to protect
        if size != _SIZE and not (raw.startswith(_MAGIC) or (size < _SIZE and _MAGIC.startswith(raw))):
            raise ConfigError(
                f"{self.path}: `anchor:` names a file that is no guard file and would be overwritten; "
                "choose a new path",
                code="not-an-anchor",
            )

    def write(self, head: Head, lineage: int) -> None:
        """Save the database's record count and last hash. On failure raise StorageFault; the process must exit."""
        try:
            write_public(self.path, self._encoded(head, lineage))
        except StateError as error:
            raise StorageFault(
                f"cannot write the guard file ({error}); reconnect its disk, or change `anchor:` in config.yaml",
                code="anchor-unwritable",
            ) from None

    def create(self) -> None:
        """Create the rollback-detection file for a node that has no records yet. Raise StateError on failure."""
        write_public(
            self.path, self._encoded(Head(0, GENESIS), 0)
        )  # `replace=False` needs hard links, which FAT lacks

    def _encoded(self, head: Head, lineage: int) -> bytes:
        body = _MAGIC + lineage.to_bytes(4, "big") + head.height.to_bytes(8, "big") + head.hash
        return body + self._mac(body)

    def _mac(self, body: bytes) -> bytes:
        return hmac.digest(self._key, body, sha256)
