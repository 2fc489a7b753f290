"""Records and the hash chain that links them into a log."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from cluster.protocol.messages.kinds import Millis
from curve import tagged_hash

GENESIS = bytes(32)
"""The previous hash of the first record."""

NO_WALLET = bytes(32)
"""The wallet id of records that do not belong to a particular wallet."""

_SIDE = b"\xc1s"
"""The start of a body that holds the hash of side data. No MessagePack starts with its first byte."""


class Record(Struct, frozen=True):
    """One log entry: its kind (short ASCII), wallet id (32 bytes) and encoded body.

    Content that may be deleted is in `side`. The body is then its `side_hash`, followed by what remains of it.
    """

    kind: str
    wallet_id: bytes
    body: bytes
    side: bytes = b""

    @property
    def names_side(self) -> bool:
        """True if the record has side data, or had some."""
        return self.body.startswith(_SIDE)

    @property
    def content(self) -> bytes:
        """The encoded `Body`, or what remains of it after a deletion."""
        return (self.side or self.body[len(_SIDE) + 32 :]) if self.names_side else self.body


def side_hash(side: bytes) -> bytes:
    """Return the start of the body of a record with this side data."""
    return _SIDE + tagged_hash("assent/record/side", side)


def record_hash(prev: bytes, height: int, record: Record) -> bytes:
    """Return the hash of the record at `height` (from 0), chained to the previous hash `prev` (32 bytes)."""
    kind = record.kind.encode()
    return tagged_hash(
        "assent/record",
        prev,
        height.to_bytes(8, "big"),
        record.wallet_id,
        len(kind).to_bytes(2, "big"),
        kind,
        len(record.body).to_bytes(8, "big"),
        record.body,
    )


class Head(Struct, frozen=True):
    """The head of a record log: the number of records and the hash of the last."""

    height: int = 0
    hash: bytes = GENESIS

    def after(self, records: Iterable[Record]) -> Head:
        """Return the head after appending `records`."""
        head = self
        for record in records:
            head = Head(head.height + 1, record_hash(head.hash, head.height, record))
        return head


class Body(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The base class of record bodies. `at_ms` is the wall time at which the record was written."""

    at_ms: Millis

    def remains(self) -> Body | None:
        """Return what stays for good, or None if nothing does. Unless that is this body, it is stored as side data."""
        return self


class Deleted(Body, frozen=True):
    """What a record reads as once nothing remains of it."""


class Anchored(Struct, frozen=True):
    """The log's length and hash from the anchor file (detects restored backups). If missing, `fault` says why."""

    head: Head | None = None
    lineage: int = 0
    fault: str = "none is configured"


NO_ANCHOR = Anchored()
"""The value for a node without an anchor file, which relies on its peers to detect a rollback."""
