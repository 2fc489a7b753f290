"""The anchor: a small file, ideally on another disk, that stores the log head in order to detect a rollback.

It is written after each commit and before any message is sent. It has two slots, at the offsets 0 and 4,096, each
with a MAC under a key derived from the seed:

    "assent/anchor/2" (15) | lineage (4) | height (8) | head (32) | HMAC-SHA256 of the preceding bytes (32)

Every head is written to both slots in place, and the first is synced before the second is touched. So a power cut
damages at most one, and either alone is as new as the last message sent. If they took turns, damage to the newer one
would hide a rollback to the older.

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
from cluster.io.storage.files import overwrite, read_file, write_public
from cluster.protocol.records.log import GENESIS, Anchored, Head

__all__ = ["Anchor", "check_new_anchor"]

_NAME = b"assent/anchor/"
_MAGIC = _NAME + b"2"
_MAC_BYTES = 32
_SLOT_BYTES = len(_MAGIC) + 4 + 8 + 32 + _MAC_BYTES
_OFFSETS = (0, 4096)
"""A disk may damage the whole block that it is writing, so each slot has its own."""
_SIZE = _OFFSETS[1] + _SLOT_BYTES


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

    __slots__ = ("_is_whole", "_key", "path")

    def __init__(self, path: Path, key: bytes) -> None:
        """Set the path and the 32-byte MAC key (`Keys.anchor_key`). No file is accessed."""
        self.path = path
        self._key = key
        self._is_whole = False

    def read(self) -> Anchored:
        """Return the saved record count and hash. If the file is unusable, the result's `fault` says why."""
        if not exists(self.path):
            return Anchored(fault=f"{self.path} is missing")
        try:
            raw = read_file(self.path, max_bytes=_SIZE)
        except StateError as error:
            return Anchored(fault=str(error))
        if not (slots := _slots_in(raw)):
            return Anchored(fault=f"{self.path} is damaged or is not a guard file")
        bodies = [slot[:-_MAC_BYTES] for slot in slots if self._is_authentic(slot)]
        if not bodies:
            return Anchored(fault=f"{self.path} is damaged or belongs to another node")
        body = max(bodies)  # by lineage, and then by height
        lineage, height, head = body[15:19], body[19:27], body[27:]
        return Anchored(Head(int.from_bytes(height, "big"), head), int.from_bytes(lineage, "big"), "")

    def check_file(self) -> None:
        """Raise ConfigError if `write` would overwrite an unrelated file. A merely damaged anchor file is accepted."""
        try:
            size = self.path.stat().st_size
            raw = read_file(self.path, max_bytes=_SIZE) if size <= _SIZE else None
        except (OSError, StateError):
            return  # there is no readable file to protect
        if raw is None or not _may_be_anchor(raw):
            raise ConfigError(
                f"{self.path}: `anchor:` names a file that is no guard file and would be overwritten; "
                "choose a new path",
                code="not-an-anchor",
            )

    def write(self, head: Head, lineage: int) -> None:
        """Save the database's record count and last hash. On failure raise StorageFault; the process must exit."""
        slot = self._slot(head, lineage)
        try:
            # The first write replaces the file, since a torn write in place could hit its only good slot.
            if not (self._is_whole and overwrite(self.path, _SIZE, slot, _OFFSETS)):
                self._replace(slot)
        except StateError as error:
            raise StorageFault(
                f"cannot write the guard file ({error}); reconnect its disk, or change `anchor:` in config.yaml",
                code="anchor-unwritable",
            ) from None

    def create(self) -> None:
        """Create the rollback-detection file for a node that has no records yet. Raise StateError on failure."""
        self._replace(self._slot(Head(0, GENESIS), 0))

    def _replace(self, slot: bytes) -> None:
        write_public(self.path, slot.ljust(_OFFSETS[1], b"\0") + slot)
        self._is_whole = True

    def _is_authentic(self, slot: bytes) -> bool:
        return hmac.compare_digest(slot[-_MAC_BYTES:], self._mac(slot[:-_MAC_BYTES]))

    def _slot(self, head: Head, lineage: int) -> bytes:
        body = _MAGIC + lineage.to_bytes(4, "big") + head.height.to_bytes(8, "big") + head.hash
        return body + self._mac(body)

    def _mac(self, body: bytes) -> bytes:
        return hmac.digest(self._key, body, sha256)


def _slots_in(raw: bytes) -> list[bytes]:
    if len(raw) == _SIZE:
        return [raw[at : at + _SLOT_BYTES] for at in _OFFSETS if raw.startswith(_MAGIC, at)]
    from assent_migrations import anchors

    return [raw] if len(raw) == anchors.SIZE and raw.startswith(anchors.MAGIC) else []


def _may_be_anchor(raw: bytes) -> bool:
    if len(raw) == _SIZE or raw.startswith(_NAME) or _NAME.startswith(raw):
        return True
    from assent_migrations import anchors

    return len(raw) == anchors.SIZE
