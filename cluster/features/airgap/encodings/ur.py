"""Encodes data as Uniform Resources (`ur:bytes`), an endless QR code series that decodes even if frames are missed."""

from __future__ import annotations

import re
import zlib
from dataclasses import dataclass
from math import ceil

from cluster.errors import UsageError
from cluster.features.airgap.encodings import bytewords
from cluster.features.airgap.encodings.fountain import Equations, mixed_in
from cluster.features.airgap.encodings.limits import (
    MAX_BYTES,
    MAX_FRAMES,
    Damaged,
    Mixed,
    TooLarge,
    TooManyFrames,
)
from cluster.features.airgap.encodings.qr import capacity

__all__ = ["Writer", "Reader"]

_FRAME = re.compile(r"UR:([A-Z0-9-]{1,40})/(?:([0-9]{1,10})-([0-9]{1,10})/)?([A-Z]+)")
_NUMBER, _BYTES, _ARRAY = 0, 2, 4
"""The CBOR major types that a part uses."""
_OVERHEAD_CHARS = 85
"""An upper bound on a frame's overhead: type, sequence numbers, CBOR headers and checksum."""
_MAX_READ = 5_000
"""The most fragments accepted in a series from another program, since decoding takes quadratic time."""


class Writer:
    """Encodes data as UR frames for one QR version. A reader needs `count` frames to decode the data."""

    def __init__(self, data: bytes, version: int = 27) -> None:
        fragment_bytes = (capacity(version) - _OVERHEAD_CHARS) // 2
        if fragment_bytes < 1:
            raise ValueError("a UR frame needs QR version 4 or higher")
        self._message = _head(_BYTES, len(data)) + data
        self._checksum = zlib.crc32(self._message)
        self.count = ceil(len(self._message) / fragment_bytes)
        if self.count > MAX_FRAMES:
            raise TooManyFrames

    def frame(self, at: int) -> str:
        """Return the frame at index `at` of the series, counting from 0."""
        if self.count == 1:
            return f"UR:BYTES/{bytewords.write(self._message)}"
        each, value = ceil(len(self._message) / self.count), 0
        for index in mixed_in(seq_num=at + 1, seq_len=self.count, checksum=self._checksum):
            value ^= int.from_bytes(self._message[index * each : (index + 1) * each].ljust(each, b"\0"))
        numbers = (
            _head(_NUMBER, number) for number in (at + 1, self.count, len(self._message), self._checksum)
        )
        part = b"".join((_head(_ARRAY, 5), *numbers, _head(_BYTES, each), value.to_bytes(each)))
        return f"UR:BYTES/{at + 1}-{self.count}/{bytewords.write(part)}"


@dataclass(frozen=True, slots=True)
class _Shape:
    """The sizes and checksum that every frame of one QR animation repeats, used to detect frames from another."""

    seq_len: int = 0
    message_len: int = 0
    checksum: int = 0
    fragment_len: int = 0


class Reader:
    """Collects the frames of one UR series, in any order and with repeats."""

    def __init__(self) -> None:
        self._shape = _Shape()
        self._equations = Equations()

    @property
    def have(self) -> int:
        """The number of independent frames received."""
        return len(self._equations)

    @property
    def needed(self) -> int:
        """The number of independent frames needed to decode the series."""
        return self._shape.seq_len

    def add(self, frame: str) -> None:
        """Add one upper-case frame. A rejected frame leaves the reader unchanged."""
        seq_num, shape, part = _parsed(frame)
        if self.have and shape != self._shape:
            raise Mixed
        indexes = mixed_in(seq_num=seq_num, seq_len=shape.seq_len, checksum=shape.checksum)
        self._equations.add(indexes, int.from_bytes(part))
        self._shape = shape

    def data(self) -> bytes:
        """Return the decoded data of the complete series. Raise Damaged if its checksum or length is wrong."""
        padded = b"".join(
            fragment.to_bytes(self._shape.fragment_len) for fragment in self._equations.solved()
        )
        message = padded[: self._shape.message_len]
        if zlib.crc32(message) != self._shape.checksum:
            raise Damaged("the UR series")
        (size,), data = _heads(message, _BYTES)
        if size != len(data):
            raise Damaged("the UR series")
        return data


def _parsed(frame: str) -> tuple[int, _Shape, bytes]:
    matched = _FRAME.fullmatch(frame)
    if matched is None:
        raise Damaged("a UR frame")
    if matched[1] != "BYTES":
        raise UsageError(
            f"the QR code holds ur:{matched[1].lower()}, not an Assent bundle; is it the right code?"
        )
    body = bytewords.read(matched[4])
    if matched[2] is None:
        return 1, _Shape(1, len(body), zlib.crc32(body), len(body)), body
    (items, seq_num, *numbers), part = _heads(body, _ARRAY, *[_NUMBER] * 4, _BYTES)
    shape = _Shape(*numbers)
    if shape.message_len > MAX_BYTES + 5 or shape.seq_len > _MAX_READ:
        raise TooLarge
    if (
        (items, seq_num, shape.seq_len, shape.fragment_len)
        != (5, int(matched[2]), int(matched[3]), len(part))
        or 0 in (seq_num, shape.seq_len, len(part))
        or ceil(shape.message_len / len(part)) != shape.seq_len
    ):
        raise Damaged("a UR frame")
    return seq_num, shape, part


def _head(major: int, number: int) -> bytes:
    if number < 24:
        return bytes([major << 5 | number])
    power = 0 if number < 2**8 else 1 if number < 2**16 else 2
    return bytes([major << 5 | 24 + power]) + number.to_bytes(1 << power)


def _heads(data: bytes, *majors: int) -> tuple[list[int], bytes]:
    """Read one CBOR item header for each type in `majors`. Return their values (up to 32 bits) and the unread bytes."""
    numbers = []
    for major in majors:
        if not data or data[0] >> 5 != major or (short := data[0] & 31) > 26:
            raise Damaged("a UR frame")
        size = 0 if short < 24 else 1 << short - 24
        numbers.append(int.from_bytes(data[1 : 1 + size]) if size else short)
        data = data[1 + size :]
    return numbers, data
