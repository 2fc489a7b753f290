"""The encodings of BOLT 1: fixed fields, BigSize, and streams of TLV records."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from taproot.lightning.tlv import MAX_RECORDS as MAX_RECORDS  # noqa: PLC0414
from taproot.lightning.tlv import Reader as Reader  # noqa: PLC0414
from taproot.lightning.tlv import Records as Records  # noqa: PLC0414
from taproot.lightning.tlv import WireError as WireError  # noqa: PLC0414
from taproot.lightning.tlv import bigsize as bigsize  # noqa: PLC0414
from taproot.lightning.tlv import write_records as write_records  # noqa: PLC0414

MAX_MESSAGE_BYTES = 65_535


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
        for start in range(size - 33 * points, size, 33):
            Reader(value[start:]).point()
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
