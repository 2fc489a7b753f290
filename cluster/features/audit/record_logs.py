"""A machine's record log as read from disk, parsed for an audit."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.protocol.records.log import GENESIS, Body, Head, Record, record_hash
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.table import read


@dataclass(frozen=True, slots=True)
class Row:
    """One database row as read from disk: a record, its number in the log and its hash links, none yet verified."""

    height: int
    record: Record
    prev: bytes
    hash: bytes


@dataclass(frozen=True, slots=True)
class ChainFile:
    """A machine's database as read from disk.

    Attributes:
        rows: the records in height order.
        noted: the log head saved in a file beside the database, or the genesis head if there is none.
        altered: a description of any difference from the expected schema, or "".
        identity: the owner's identity key from the public.json beside it, or empty if there is none.
    """

    file: str
    rows: tuple[Row, ...]
    noted: Head = field(default_factory=Head)
    altered: str = ""
    identity: bytes = b""


@dataclass(frozen=True, slots=True)
class Entry:
    """A successfully parsed record."""

    height: int
    wallet_id: bytes
    body: Body


@dataclass(slots=True, eq=False)
class RecordLog:
    """A parsed record log whose owner has been identified."""

    source: ChainFile
    identity: bytes
    name: str
    role: str
    entries: tuple[Entry, ...]
    heads: dict[bytes, int]
    senseless: tuple[tuple[int, str], ...]

    @property
    def file(self) -> str:
        """The path that the log was read from."""
        return self.source.file

    @property
    def last_ms(self) -> int:
        """The time of the newest record by the machine's own clock, or 0 for an empty log."""
        return self.entries[-1].body.at_ms if self.entries else 0

    def of[B: Body](self, kind: type[B]) -> Iterator[tuple[Entry, B]]:
        """Yield the records of one type, in order."""
        for entry in self.entries:
            if isinstance(entry.body, kind):
                yield entry, entry.body

    def after(self, height: int) -> Iterator[Entry]:
        """Yield the records from `height` on."""
        first = bisect_left(self.entries, height, key=lambda entry: entry.height)
        return (self.entries[i] for i in range(first, len(self.entries)))

    def hash_after(self, height: int) -> bytes:
        """Return the stored hash of the record at `height`."""
        return next((row.hash for row in self.source.rows if row.height == height), b"")

    @property
    def boots(self) -> frozenset[bytes]:
        """The boot ids of all the machine's recorded starts."""
        return frozenset(body.boot_id for _, body in self.of(BootRecord))

    @property
    def rebuilt_at(self) -> int | None:
        """The number of the record saying that this coordinator was rebuilt after losing its database, or None."""
        return self.restored_at if self.role == "coordinator" else None

    @property
    def restored_at(self) -> int | None:
        """The number of the record saying that `assent recover` made this log from a seed phrase, or None."""
        for entry in self.entries:
            match entry.body:
                case RecoveredRecord(confirmed=False):
                    return entry.height
                case BootRecord():
                    return None
                case _:
                    pass
        return None

    def succeeds(self, other: RecordLog) -> bool:
        """Return True if `other` may be the log that this coordinator lost before it was rebuilt. That requires
        the two logs to have no process start (boot id) in common.
        """
        return self.rebuilt_at is not None and not self.boots & other.boots

    def begins(self, other: RecordLog) -> bool:
        """Return True if this log is a prefix of `other`."""
        return self.shared_with(other) == len(self.source.rows)

    def shared_with(self, other: RecordLog) -> int:
        """Return the number of records with which both logs begin."""
        count = 0
        for mine, theirs in zip(self.source.rows, other.source.rows, strict=False):
            if mine.hash != theirs.hash or replace(mine.record, side=b"") != replace(theirs.record, side=b""):
                break
            count += 1
        return count


def entries_of(source: ChainFile) -> tuple[tuple[Entry, ...], tuple[tuple[int, str], ...]]:
    """Parse a log's records. Return the valid ones, and the height and error of each invalid one."""
    entries, invalid = [], []
    for row in source.rows:
        try:
            entries.append(Entry(row.height, row.record.wallet_id, read(row.record)))
        except ValueError as error:
            invalid.append((row.height, str(error)))
    return tuple(entries), tuple(invalid)


def heads_of(source: ChainFile) -> dict[bytes, int]:
    """Recompute a record log's hash chain. Return a map from each hash to the number of records that it covers."""
    head = Head()
    heads = {GENESIS: 0}
    for row in source.rows:
        head = Head(head.height + 1, record_hash(head.hash, head.height, row.record))
        heads[head.hash] = head.height
    return heads
