"""Encodes the "mark": a local note of the last log head that a state store confirmed, to detect the store's
rollback.

The mark is written after each confirmation but not synced to disk. After a power failure it may lag behind the
store, but it is never ahead.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.records.log import Head
from curve import tagged_hash

__all__ = ["MARK_BYTES", "Mark", "decode_mark", "encode_mark"]

_BODY = 16 + 8 + 8 + 32
_CHECK = 8

MARK_BYTES = _BODY + _CHECK
_START = Head()


@dataclass(frozen=True, slots=True)
class Mark:
    """The log head that a store last confirmed, and the version of its head object (0 if nothing was confirmed)."""

    head_version: int = 0
    head: Head = _START

    @property
    def known(self) -> bool:
        """True if the store has confirmed at least one write."""
        return self.head_version > 0


def encode_mark(mark: Mark, owner_tag: bytes) -> bytes:
    """Serialize a state store's last confirmed log head. The 16-byte `owner_tag` identifies the node and the store."""
    body = (
        owner_tag
        + mark.head_version.to_bytes(8, "big")
        + mark.head.height.to_bytes(8, "big")
        + mark.head.hash
    )
    return body + _checksum(body)


def decode_mark(data: bytes, owner_tag: bytes) -> Mark:
    """Parse a state store's last confirmed log head. Return `Mark()` if the data is corrupt or for another store."""
    body, check = data[:_BODY], data[_BODY:]
    if len(data) != MARK_BYTES or check != _checksum(body) or body[:16] != owner_tag:
        return Mark()
    height = int.from_bytes(body[24:32], "big")
    return Mark(int.from_bytes(body[16:24], "big"), Head(height, body[32:]))


def _checksum(body: bytes) -> bytes:
    return tagged_hash("assent/store/mark", body)[:_CHECK]
