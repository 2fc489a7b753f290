"""Tells side data that a record has deleted from side data that is lost."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.records.log import Record, side_hash
from cluster.protocol.records.snapshots import DELETION, HistoryDeleted, SnapshotRecord, unpacked
from cluster.protocol.records.table import read


def deleted_by(record: Record) -> list[int]:
    """Return the heights whose side data a record deletes. Raise ValueError if it is a malformed deletion."""
    entry = read(record) if record.kind == DELETION else None
    return list(unpacked(entry.heights)) if isinstance(entry, HistoryDeleted) else []


def is_whole(record: Record) -> bool:
    """Return True if a record has exactly the side data that its body names."""
    return record.body.startswith(side_hash(record.side)) if record.side else not record.names_side


class Gaps:
    """Reads a log from its start, and finds side data that is altered, or missing without a valid deletion."""

    _NONE, _MISSING, _ALTERED = range(3)

    def __init__(self) -> None:
        self._faults = bytearray()
        self._snapshot, self._listed = 0, frozenset[int]()

    def add(self, records: Iterable[Record]) -> None:
        """Take the next records. Raise ValueError for a malformed snapshot or deletion."""
        for record in records:
            fault = self._ALTERED if record.side else self._MISSING
            self._faults.append(self._NONE if is_whole(record) else fault)
            if record.kind == "snapshot" and isinstance(entry := read(record), SnapshotRecord):
                self._snapshot, self._listed = len(self._faults) - 1, frozenset(unpacked(entry.standing))
            for height in deleted_by(record):
                is_archived = height < self._snapshot and height not in self._listed
                if is_archived and self._faults[height] == self._MISSING:
                    self._faults[height] = self._NONE

    def first(self) -> int | None:
        """Return the height of the first record whose side data is lost, or None."""
        return next((height for height, fault in enumerate(self._faults) if fault), None)
