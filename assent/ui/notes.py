"""What the dashboard remembers between runs: typed payees, alarms and an approver's freezes. Nothing is secret."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence

from msgspec import DecodeError, msgpack

from cluster.errors import StateError
from cluster.features.phone.device.host import Journal
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.records.log import Record

__all__ = ["Notes"]

_MAX_BYTES = 16 * 1024 * 1024


class Notes(Journal):
    """A phone's key-value store in one private file, so that the phone's code can use it. It has no records."""

    def __init__(self, datadir: DataDir) -> None:
        """Read the file, if there is one. Raise StateError if it is damaged."""
        self._file, self._writing = datadir.path / "dashboard.notes", threading.Lock()
        self.records, self.things = [], self._read()

    async def commit(self, records: Sequence[Record] = (), things: Mapping[str, bytes] | None = None) -> None:
        """Store the values, and keep the others that a second dashboard may have written."""
        with self._writing:
            stored = self._read() | dict(things or {})
            write_private(self._file, msgpack.encode(stored))
            self.things = stored

    def _read(self) -> dict[str, bytes]:
        if not exists(self._file):
            return {}
        try:
            return msgpack.decode(read_private(self._file, max_bytes=_MAX_BYTES), type=dict[str, bytes])
        except DecodeError:
            raise StateError(
                f"{self._file} is damaged; delete it, which loses only the dashboard's payees and alarms",
                code="invalid-record",
            ) from None
