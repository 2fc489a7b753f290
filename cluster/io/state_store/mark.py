"""Encodes the "mark": a local note of how many records the remote state store has acknowledged, and their hash.

A store that later has fewer records was rolled back. The mark is written after each
acknowledgement but not synced to disk. After a power failure it may lag behind the store, but it
is never ahead.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.records.log import Head
from curve import tagged_hash

__all__ = ["MARK_BYTES", "Mark", "decode_mark", "encode_mark"]

_BODY = 16 + 8 + 8 + 32
_CHECK = 8

MARK_BYTES = _BODY + _CHECK
_START = Head()


@dataclass(frozen=True, slots=True)
class Mark:
    """A local note of the last acknowledged upload to the remote backup, used to detect a rollback of the backup."""

    head_version: int = 0
    head: Head = _START

    @property
    def known(self) -> bool:
        """True if the remote backup has acknowledged at least one upload."""
        return self.head_version > 0


def encode_mark(mark: Mark, owner_tag: bytes) -> bytes:
    """Serialize the note of the last acknowledged backup upload. `owner_tag` (16 bytes) ties it to one backup."""
    body = (
        owner_tag
        + mark.head_version.to_bytes(8, "big")
        + mark.head.height.to_bytes(8, "big")
        + mark.head.hash
    )
    return body + _checksum(body)


def decode_mark(data: bytes, owner_tag: bytes) -> Mark:
    """Parse the note of the last acknowledged backup upload. Return `Mark()` if corrupt or for another backup."""
    body, check = data[:_BODY], data[_BODY:]
    if len(data) != MARK_BYTES or check != _checksum(body) or body[:16] != owner_tag:
        return Mark()
    height = int.from_bytes(body[24:32], "big")
    return Mark(int.from_bytes(body[16:24], "big"), Head(height, body[32:]))


def _checksum(body: bytes) -> bytes:
    return tagged_hash("assent/store/mark", body)[:_CHECK]
