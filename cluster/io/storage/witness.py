"""The witness file, which notes the count and hash of a database's records to detect an accidental rollback.

It detects a restored older database and a deleted or damaged `-wal` file, unless it was restored with them. It
is written after each commit but not synced, so after a power failure it may lag, but is never ahead.
"""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import StateError
from cluster.io.storage.files import check_private_file
from cluster.protocol.records.log import Head
from curve import tagged_hash

__all__ = ["WITNESS_BYTES", "Witness"]

_BODY = 8 + 32
_CHECK = 8

WITNESS_BYTES = _BODY + _CHECK
"""The size of a complete witness file: the log's height and hash, and a checksum."""


class Witness:
    """A file that notes the count and hash of a database's records, to detect that an older copy was restored."""

    __slots__ = ("_descriptor", "path")

    def __init__(self, database: Path) -> None:
        """Open or create the witness file. Raise StateError if other users can access it."""
        self.path = self.beside(database)
        try:
            self._descriptor = os.open(
                self.path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600
            )
        except OSError as error:
            raise StateError(f"{self.path}: {(error.strerror or '').lower()}") from None
        try:
            check_private_file(self.path)
        except StateError:
            self.close()
            raise

    @staticmethod
    def beside(database: Path) -> Path:
        """Return the path of the file next to `database` that notes its record count and last hash."""
        return database.with_name(database.name + ".head")

    def read(self) -> Head:
        """Return the saved record count and last hash. An incomplete or corrupt file counts as zero records."""
        return self.head_in(os.pread(self._descriptor, WITNESS_BYTES + 1, 0))

    @staticmethod
    def head_in(raw: bytes) -> Head:
        """Parse the record count and last hash from the file's bytes. Corrupt or short data counts as zero records."""
        body, check = raw[:_BODY], raw[_BODY:]
        if len(body) != _BODY or check != _checksum(body):
            return Head()
        return Head(int.from_bytes(body[:8], "big"), body[8:])

    def write(self, head: Head) -> None:
        """Save the database's record count and last hash after a commit. Raise OSError if the write fails."""
        body = head.height.to_bytes(8, "big") + head.hash
        os.pwrite(self._descriptor, body + _checksum(body), 0)

    def close(self) -> None:
        """Close the file. Safe to call twice."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


def _checksum(body: bytes) -> bytes:
    return tagged_hash("assent/witness/checksum", body)[:_CHECK]
