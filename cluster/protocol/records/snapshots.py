"""Snapshots, which list the earlier records that start-up must still replay.

Most records belong to requests that have ended. After a snapshot these are dropped from memory and looked up on
disk when needed (`cluster.protocol.records.past`). No record is ever removed from the log.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.protocol.messages.kinds import Bytes32, Code, Millis
from cluster.protocol.records.log import Body
from curve import tagged_hash

EVERY = 4_000
"""The number of records between snapshots, raised to the number that the last snapshot retained if that is more."""


class SnapshotRecord(Body, frozen=True):
    """A checkpoint that speeds up start-up by listing which earlier records must still be replayed.

    `standing` holds their record numbers (see `packed`), and `digest` hashes them. `deeds` is the record count
    reported to peers. `ended` counts the skipped requests by state. `booked` gives each wallet's cut-off time:
    `signed` records from then on are replayed to rebuild the budgets.
    """

    standing: bytes
    digest: Bytes32
    deeds: Millis
    ended: tuple[tuple[Code, Millis], ...]
    booked: tuple[tuple[Bytes32, Millis], ...] = ()


DELETION = "history-deleted"


class HistoryDeleted(Body, frozen=True):
    """The commit of this record deleted the side data of the archived records at `heights` (see `packed`)."""

    heights: bytes


def packed(heights: Iterable[int]) -> bytes:
    """Compress increasing record numbers by storing each difference as a little-endian base-128 varint."""
    encoded, previous = bytearray(), -1
    for height in heights:
        step, previous = height - previous, height
        if step <= 0:
            raise ValueError("heights must be strictly increasing")
        while step > 0x7F:
            encoded.append(step & 0x7F | 0x80)
            step >>= 7
        encoded.append(step)
    return bytes(encoded)


def unpacked(steps: bytes) -> Iterator[int]:
    """Yield the heights encoded by `packed`. Raises ValueError if the encoding is malformed."""
    height, step, shift = -1, 0, 0
    for byte in steps:
        step |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            if step == 0 or shift > 63:
                raise ValueError("heights must be strictly increasing and fit in 63 bits")
            height += step
            yield height
            step = shift = 0
    if shift:
        raise ValueError("the last height is truncated")


def digest_of(hashes: Iterable[bytes]) -> bytes:
    """Return one digest over the hashes of the records that a snapshot lists for replay at start-up."""
    return tagged_hash("assent/snapshot", b"".join(hashes))
