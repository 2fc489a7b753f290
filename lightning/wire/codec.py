"""The encodings of BOLT 1: fixed fields, BigSize, and streams of TLV records."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from curve import Point

MAX_MESSAGE_BYTES = 65_535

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


class Form(NamedTuple):
    """How one value is read and written. Both functions raise WireError for a value that does not fit."""

    read: Callable[[Reader], Any]
    write: Callable[[Any], bytes]


def number_form(size: int, most: int | None = None) -> Form:
    """Return the form of a big-endian number up to `most`."""
    limit = 256**size - 1 if most is None else most

    def checked(value: int) -> int:
        if not 0 <= value <= limit:
            raise WireError(f"{value} is not between 0 and {limit}")
        return value

    return Form(lambda reader: checked(reader.number(size)), lambda value: checked(value).to_bytes(size))


def bytes_form(size: int, *, points: int = 0) -> Form:
    """Return the form of `size` bytes that end with this many compressed points."""

    def checked(value: bytes) -> bytes:
        if len(value) != size:
            raise WireError(f"{size} bytes are expected, not {len(value)}")
        try:
            for start in range(size - 33 * points, size, 33):
                Point.from_bytes(value[start : start + 33])
        except ValueError:
            raise WireError("a point is not on the curve") from None
        return value

    return Form(lambda reader: checked(reader.take(size)), checked)


_COUNT = number_form(2)

BLOB = Form(lambda reader: reader.take(reader.number(2)), lambda value: _COUNT.write(len(value)) + value)
"""Bytes after their length."""

REST = Form(lambda reader: reader.take(reader.left), bytes)
"""The whole value of a TLV record."""


def counted_form(item: Form) -> Form:
    """Return the form of a tuple of items after their count."""
    return Form(
        lambda reader: tuple(item.read(reader) for _ in range(reader.number(2))),
        lambda items: _COUNT.write(len(items)) + b"".join(map(item.write, items)),
    )


def repeated_form(item: Form) -> Form:
    """Return the form of a tuple of items that fills a TLV record."""

    def read(reader: Reader) -> tuple[Any, ...]:
        items = []
        while reader.left:
            items.append(item.read(reader))
        return tuple(items)

    return Form(read, lambda items: b"".join(map(item.write, items)))


def pair_form(first: Form, second: Form) -> Form:
    """Return the form of two values in a row."""
    return Form(
        lambda reader: (first.read(reader), second.read(reader)),
        lambda pair: first.write(pair[0]) + second.write(pair[1]),
    )
