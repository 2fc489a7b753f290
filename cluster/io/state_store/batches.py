"""The format of a node's remote backup: records grouped in numbered batches, plus one summary ("head") object.

Each write replaces the growing last batch and the head object together, on condition of their versions. A second
writer therefore causes a conflict.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Count, Millis
from cluster.protocol.records.log import GENESIS, Head, Record

__all__ = ["BATCH_BYTES", "Batch", "Position", "StoreHead", "record_size"]

BATCH_BYTES = 63 * 1024
"""The maximum size of a batch. A larger record gets a batch of its own."""

RECORD_OVERHEAD = 128
"""An upper bound on the bytes that a record takes in a batch, in addition to its body."""

_WITH_SIDE = b"\xc1S"
"""The start of a stored body that has the length of the record's body (4 bytes), that body, and its side data."""

Height = Annotated[int, Meta(ge=0, le=2**53)]


class _BatchRecord(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The serialized form of a record in a batch."""

    kind: Annotated[str, Meta(min_length=1, max_length=64)]
    wallet_id: Bytes32
    body: bytes

    @classmethod
    def of(cls, record: Record) -> _BatchRecord:
        start = _WITH_SIDE + len(record.body).to_bytes(4) if record.side else b""
        return cls(record.kind, record.wallet_id, start + record.body + record.side)

    def record(self, *, with_side: bool = True) -> Record:
        if not self.body.startswith(_WITH_SIDE):
            return Record(self.kind, self.wallet_id, self.body)
        end = 6 + int.from_bytes(self.body[2:6])
        return Record(self.kind, self.wallet_id, self.body[6:end], self.body[end:] if with_side else b"")


class Batch(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A group of consecutive records, uploaded as one object. `first` records precede it, ending in hash `prev`."""

    index: Count
    first: Height
    prev: Bytes32
    kept: tuple[_BatchRecord, ...]

    @property
    def begin(self) -> Head:
        """The number of records that precede this batch, and the hash of the last of them."""
        return Head(self.first, self.prev)

    @property
    def records(self) -> tuple[Record, ...]:
        """The batch's records, in order."""
        return tuple(stored.record() for stored in self.kept)

    def without(self, heights: Container[int]) -> Batch:
        """Return the batch without the side data of the records at these heights."""
        placed = enumerate(self.kept, self.first)
        return _with_records(
            self, [_BatchRecord.of(it.record(with_side=at not in heights)) for at, it in placed]
        )


class StoreHead(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The table of contents of a remote backup. It gives the number of batches and records, and the last hash."""

    cluster_id: Bytes32
    epoch: Count
    batches: Count
    last_version: Height
    height: Height
    hash: Bytes32
    at_ms: Millis


def record_size(record: Record) -> int:
    """Return an upper bound on the bytes that a record takes in a batch."""
    return len(record.body) + len(record.side) + RECORD_OVERHEAD


_NO_BATCH = Batch(0, 0, GENESIS, ())
_START = Head()


@dataclass(frozen=True, slots=True)
class Position:
    """The point where a remote backup ends, with the last batch and the object versions needed to append to it."""

    head_version: int = 0
    last_version: int = 0
    last: Batch = _NO_BATCH
    end: Head = _START

    @property
    def batches(self) -> int:
        """The number of batches in the store."""
        return self.last.index + (self.last_version > 0)

    def after(self, records: Iterable[Record]) -> tuple[tuple[tuple[Batch, int], ...], Position]:
        """Work out which batches must be uploaded to append `records` (not empty) to the remote backup.

        Return the (batch, version that it replaces) pairs, and the point where the backup will then end.
        """
        full: list[tuple[Batch, int]] = []
        last, version, end = self.last, self.last_version, self.end
        kept, size = list(last.kept), sum(len(stored.body) + RECORD_OVERHEAD for stored in last.kept)
        for record in records:
            if kept and size + record_size(record) > BATCH_BYTES:
                full.append((_with_records(last, kept), version))
                last, version, kept, size = Batch(last.index + 1, end.height, end.hash, ()), 0, [], 0
            kept.append(_BatchRecord.of(record))
            size += record_size(record)
            end = end.after([record])
        last = _with_records(last, kept)
        # Do not rewrite a last batch that was already full.
        changed = tuple(
            (batch, replaced_version)
            for batch, replaced_version in (*full, (last, version))
            if batch != self.last
        )
        return changed, Position(self.head_version + 1, version + 1, last, end)


def _with_records(batch: Batch, kept: Sequence[_BatchRecord]) -> Batch:
    return Batch(batch.index, batch.first, batch.prev, tuple(kept))
