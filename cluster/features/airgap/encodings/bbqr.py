"""Coinkite's BBQr format: data as a numbered series of QR codes, all of which must be scanned.

It and UR are written from their specifications, since neither has a maintained wheel. BBQr has no checksum or series
id, so only the bundle's checksum can detect a mix of two series.
"""

from __future__ import annotations

import base64
import re
import zlib
from math import ceil

from cluster.features.airgap.encodings.limits import (
    MAX_BYTES,
    MAX_FRAMES,
    Damaged,
    Mixed,
    TooLarge,
    TooManyFrames,
)
from cluster.features.airgap.encodings.qr import capacity

__all__ = ["frames", "Reader"]

_DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
_HEADER_CHARS = 8
_FRAME = re.compile(r"B\$[H2Z][A-Z][0-9A-Z]{5,4292}")


def frames(data: bytes, version: int = 27) -> tuple[str, ...]:
    """Split `data` into the fewest frames for this QR version. Raise TooManyFrames if it needs more than 1,295."""
    if not data:
        raise ValueError("cannot encode empty data")
    packed = zlib.compress(data, 9, wbits=-10)
    encoding, body = ("Z", packed) if len(packed) < len(data) else ("2", data)
    # Each frame must decode to whole bytes: five bytes are eight characters.
    count = ceil(len(body) / ((capacity(version) - _HEADER_CHARS) // 8 * 5))
    if count > MAX_FRAMES:
        raise TooManyFrames
    each = ceil(len(body) / (5 * count)) * 8
    text = base64.b32encode(body).decode().rstrip("=")
    head = f"B${encoding}B{_base36(count)}"
    return tuple(head + _base36(at) + text[at * each : (at + 1) * each] for at in range(count))


class Reader:
    """Collects the frames of one BBQr series, in any order and with repeats."""

    def __init__(self) -> None:
        self.needed = 0
        self._head = ""
        self._parts: dict[int, bytes] = {}

    @property
    def have(self) -> int:
        """The number of distinct frames received."""
        return len(self._parts)

    def add(self, frame: str) -> None:
        """Add one upper-case frame. A rejected frame leaves the reader unchanged."""
        count, at, part = _parsed(frame)
        if self._head not in {"", frame[:6]} or self._parts.get(at, part) != part:
            raise Mixed
        parts = {**self._parts, at: part}
        longest = max(map(len, parts.values()))
        if any(len(other) != longest for index, other in parts.items() if index != count - 1):
            raise Mixed
        self._head, self.needed, self._parts = frame[:6], count, parts

    def data(self) -> bytes:
        """Return the decoded data of the complete series."""
        body = b"".join(self._parts[at] for at in range(self.needed))
        return _inflated(body) if self._head[2] == "Z" else body


def _base36(number: int) -> str:
    return _DIGITS[number // 36] + _DIGITS[number % 36]


def _parsed(frame: str) -> tuple[int, int, bytes]:
    if not _FRAME.fullmatch(frame):
        raise Damaged("a BBQr frame")
    count, at, text = int(frame[4:6], 36), int(frame[6:8], 36), frame[_HEADER_CHARS:]
    try:
        part = bytes.fromhex(text) if frame[2] == "H" else base64.b32decode(text + "=" * (-len(text) % 8))
    except ValueError:
        raise Damaged(f"BBQr frame {at + 1}") from None
    if at >= count or (frame[2] != "H" and at < count - 1 and len(text) % 8):
        raise Damaged(f"BBQr frame {at + 1}")
    return count, at, part


def _inflated(body: bytes) -> bytes:
    stream = zlib.decompressobj(wbits=-15)
    try:
        data = stream.decompress(body, MAX_BYTES + 1)
    except zlib.error:
        raise Damaged("the BBQr series") from None
    if len(data) > MAX_BYTES:
        raise TooLarge
    if not stream.eof or stream.unused_data:
        raise Damaged("the BBQr series")
    return data
