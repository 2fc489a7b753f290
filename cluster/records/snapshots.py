"""A snapshot: which of the records before it a start still reads.

Most records are about requests that have ended. From a snapshot on, a machine has these no longer in memory and finds
them again on the disk when it is asked (`cluster.records.past`). Nothing is ever removed from the chain.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.messages.kinds import Bytes32, Code, Millis
from cluster.records.log import Body
from curve import tagged_hash

EVERY = 4_000
"""After how many records there is another snapshot, unless more than that still stand: then after as many."""


class SnapshotRecord(Body, frozen=True):
    """The records that a start reads, and sums over those that it does not.

    `standing` are their heights (`packed`), `digest` is over their hashes. `deeds` is what the chain counts for other
    nodes (`cluster.peers.heads`), and `ended` how many of the requests that are put away are in which state. `booked`
    says from when on, by the policy clock, everything signed away from a wallet is among them.
    """

    standing: bytes
    digest: Bytes32
    deeds: Millis
    ended: tuple[tuple[Code, Millis], ...]
    booked: tuple[tuple[Bytes32, Millis], ...] = ()


def packed(heights: Iterable[int]) -> bytes:
    """Rising heights as the steps between them, seven bits a byte, the lowest first."""
    made, before = bytearray(), -1
    for height in heights:
        step, before = height - before, height
        if step <= 0:
            raise ValueError("heights rise")
        while step > 0x7F:
            made.append(step & 0x7F | 0x80)
            step >>= 7
        made.append(step)
    return bytes(made)


def unpacked(steps: bytes) -> Iterator[int]:
    """The heights in `packed` bytes; ValueError where they are not made so."""
    height, step, shift = -1, 0, 0
    for byte in steps:
        step |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            if step == 0 or shift > 63:
                raise ValueError("heights rise")
            height += step
            yield height
            step = shift = 0
    if shift:
        raise ValueError("the last height is cut short")


def digest_of(hashes: Iterable[bytes]) -> bytes:
    """What binds a snapshot to the records that stand."""
    return tagged_hash("assent/snapshot", b"".join(hashes))
