"""Reads and writes BigSize numbers and streams of TLV records (BOLT 1)."""

from __future__ import annotations

from collections.abc import Iterable

from curve import Point

MAX_RECORDS = 64
"""A message could hold 16,000 empty TLV records, which would take 30 times its size in memory, and long to parse."""

Records = tuple[tuple[int, bytes], ...]
"""TLV records as pairs of type and value, in ascending order."""


class WireError(Exception):
    """A peer broke the protocol. The message is one line, and repeats none of the peer's text."""


class Reader:
    """Takes bytes from the front of a message, and raises WireError if there are too few."""

    def __init__(self, data: bytes) -> None:
        self._data, self._offset = data, 0

    @property
    def left(self) -> int:
        """The number of bytes not yet taken."""
        return len(self._data) - self._offset

    def take(self, size: int) -> bytes:
        """Return the next `size` bytes."""
        if size > self.left:
            raise WireError(f"{size} bytes are expected, and {self.left} are left")
        self._offset += size
        return self._data[self._offset - size : self._offset]

    def number(self, size: int) -> int:
        """Return the next big-endian number of `size` bytes."""
        return int.from_bytes(self.take(size))

    def point(self) -> bytes:
        """Return the next compressed point."""
        try:
            return Point.from_bytes(self.take(33)).to_bytes()
        except ValueError:
            raise WireError("a point is not on the curve") from None

    def bigsize(self) -> int:
        """Return the next BigSize, which must have its shortest form."""
        first = self.number(1)
        if first < 0xFD:
            return first
        size = 2 << (first - 0xFD)
        value = self.number(size)
        if len(bigsize(value)) != 1 + size:
            raise WireError("a BigSize is longer than necessary")
        return value

    def records(self) -> Records:
        """Return all remaining bytes as TLV records, whose types must ascend."""
        records: list[tuple[int, bytes]] = []
        while self.left:
            if len(records) == MAX_RECORDS:
                raise WireError(f"there are more than {MAX_RECORDS} TLV records")
            number = self.bigsize()
            if records and number <= records[-1][0]:
                raise WireError(f"TLV record {number} is repeated or out of order")
            records.append((number, self.take(self.bigsize())))
        return tuple(records)


def bigsize(value: int) -> bytes:
    """Return the BigSize encoding of a number."""
    if value < 0xFD:
        return bytes([value])
    step = (value >= 1 << 16) + (value >= 1 << 32)
    return bytes([0xFD + step]) + value.to_bytes(2 << step)


def write_records(records: Iterable[tuple[int, bytes]]) -> bytes:
    """Return the TLV stream of `records`."""
    return b"".join(bigsize(number) + bigsize(len(value)) + value for number, value in sorted(records))
