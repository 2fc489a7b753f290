"""Cuts a stored value about a channel log into the payloads of consecutive records, and joins them again."""

from __future__ import annotations

import zlib
from enum import Enum
from struct import Struct
from typing import NamedTuple

from lightning.values import encode

PIECE_BYTES = 500 * 1024
MAX_JOINED_BYTES = 64 * 2**20
"""The audit reads the records of other machines, so a value is bounded."""

_HEADER = Struct(">2sQHH")
_SMALL_BITS = 13


class Form(Enum):
    """How a value holds its state. No MessagePack starts with the first of these bytes."""

    WHOLE = b"\xc1w"
    DIFFERENCE = b"\xc1d"
    """As its difference from the last certified state."""
    CERTIFICATE = b"\xc1k"
    """Not at all: it is that of the last acknowledgement. Only this form is not compressed."""


_FORMS = {form.value: form for form in Form}


class Piece(NamedTuple):
    """One of the `total` parts of a value about the state at `height`. The first has the `number` 0."""

    form: Form
    height: int
    number: int
    total: int
    data: bytes

    @property
    def begins_whole(self) -> bool:
        """True if a replay can begin with this piece."""
        return self.form is Form.WHOLE and self.number == 0


def cut(form: Form, height: int, value: object, level: int = 1) -> list[bytes]:
    """Return the payloads that hold a value, at this level of compression. They must be stored in one commit."""
    data = encode(value) if form is Form.CERTIFICATE else _deflated(encode(value), level)
    starts = range(0, len(data), PIECE_BYTES)
    return [
        _HEADER.pack(form.value, height, number, len(starts)) + data[start : start + PIECE_BYTES]
        for number, start in enumerate(starts)
    ]


def _deflated(data: bytes, level: int) -> bytes:
    if len(data) > 2**_SMALL_BITS:
        return zlib.compress(data, level)
    # Clearing the default tables takes as long as compressing an entry.
    small = zlib.compressobj(level, wbits=_SMALL_BITS, memLevel=5)
    return small.compress(data) + small.flush()


def piece_in(payload: bytes) -> Piece | None:
    """Return the piece in a payload, or None if that has another format."""
    if len(payload) < _HEADER.size or (form := _FORMS.get(payload[:2])) is None:
        return None
    _, height, number, total = _HEADER.unpack_from(payload)
    return Piece(form, height, number, total, payload[_HEADER.size :])


def inflated(data: bytes) -> bytes:
    """Undo the compression of a value. Raise ValueError if that is malformed."""
    try:
        return zlib.decompressobj().decompress(data, MAX_JOINED_BYTES)
    except zlib.error as fault:
        raise ValueError(f"malformed compressed record: {fault}") from None


class Joiner:
    """Collects the pieces of one value after another. A restored log may end inside one, which then never counts."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._next: tuple[Form, int, int, int] | None = None

    def add(self, piece: Piece) -> bytes | None:
        """Return the encoded value with its last piece, else None. Raise ValueError if an earlier one is missing."""
        if piece.number == 0:
            self._parts = []
        elif piece[:4] != self._next:
            raise ValueError(f"a piece of the state at height {piece.height} is missing")
        self._parts.append(piece.data)
        self._next = piece.form, piece.height, piece.number + 1, piece.total
        if piece.number + 1 < piece.total:
            return None
        data, self._parts, self._next = b"".join(self._parts), [], None
        return data if piece.form is Form.CERTIFICATE else inflated(data)
