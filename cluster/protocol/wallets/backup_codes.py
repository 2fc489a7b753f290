"""Splits bytes into a series of QR code texts, `ASSENT1/SERIES/part/of/checksum/data`, and joins them again.

A reader skips white space, `>`, `=`, backslashes, bytes outside ASCII and unknown series.
"""

from __future__ import annotations

import base64
import re
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice, product

from curve import tagged_hash

QR_PART_BYTES = 800
"""Payload bytes per QR code, few enough for an ordinary camera to read from a screen or paper."""

MAX_SHOWN = 20
"""The maximum number of missing QR codes that an error lists."""

MAX_HASHED_BYTES = 256 * 1024 * 1024
"""The most that is hashed in the search for the reading of a series that fits its checksum."""

_PART_LETTERS = QR_PART_BYTES * 8 // 5
_HEADER = re.compile(r"ASSENT1/(?:([A-Z]{1,16})/)?([0-9]{1,4})/([0-9]{1,4})/([0-9A-F]{8})/")
_DATA = re.compile(r"(?:(?!ASSENT1/)[A-Z2-7])*")
# What ends up inside a code: a mail program's line breaks, soft breaks and quoting, JSON's `\/`, and UTF-16's zeros.
_INSERTED = b" \t\r\n=>\\\0" + bytes(range(0x80, 0x100))

Code = Sequence[str]
"""The number, count, checksum and data of one code. The start of the next text may follow the data."""


class BackupError(ValueError):
    """A backup is damaged, incomplete, altered or of an unsupported version."""


def checksum(encoded: bytes) -> str:
    """Return eight hex digits that detect a damaged copy."""
    return tagged_hash("assent/backup/checksum", encoded)[:4].hex()


def split(prefix: str, encoded: bytes) -> tuple[str, ...]:
    """Return the texts of one series."""
    pieces = [encoded[start : start + QR_PART_BYTES] for start in range(0, len(encoded), QR_PART_BYTES)]
    check = checksum(encoded).upper()
    return tuple(
        f"{prefix}/{number}/{len(pieces)}/{check}/{base64.b32encode(piece).decode().rstrip('=')}"
        for number, piece in enumerate(pieces, 1)
    )


def has_codes(data: bytes) -> bool:
    """Return True if a text has at least one code."""
    return _HEADER.search(_compact(data)) is not None


def by_series(data: bytes) -> defaultdict[str, list[Code]]:
    """Find the codes in any text that a scanner saves, by series: "" for the main codes, `ACKS`, `LINKS` and so on."""
    text, series = _compact(data), defaultdict[str, list[Code]](list)
    for header in _HEADER.finditer(text):
        letters = _DATA.match(text, header.end(), header.end() + _PART_LETTERS)
        series[header[1] or ""].append((header[2], header[3], header[4], letters[0] if letters else ""))
    return series


def _compact(data: bytes) -> str:
    return data.translate(None, _INSERTED).decode("ascii").upper()


def joined(codes: Sequence[Code]) -> bytes:
    """Join one series. Raise BackupError if a code is missing, damaged or from another backup."""
    if not codes:
        raise BackupError("the backup's main QR codes are missing")
    if len({(int(count), check) for _, count, check, _ in codes}) != 1:
        raise BackupError(
            "these QR codes are from different backups; scan only the newest sheet of one wallet"
        )
    _, count, check, _ = codes[0]
    readings = _readings(codes, int(count))
    for encoded in islice(_candidates(readings), MAX_HASHED_BYTES // (len(readings) * QR_PART_BYTES)):
        if checksum(encoded).upper() == check:
            return encoded
    raise BackupError("these QR codes are damaged (checksum mismatch); scan them again")


def _readings(codes: Sequence[Code], count: int) -> list[list[bytes]]:
    """Return the different readings of each code, in order. A code may have been scanned twice, and once badly."""
    by_number = defaultdict[int, set[bytes]](set)
    for number, _, _, letters in codes:
        padded = letters + "A" * (-len(letters) % 8)
        by_number[int(number)].add(base64.b32decode(padded)[: len(letters) * 5 // 8])
    numbers = range(1, count + 1)
    missing = [str(number) for number in numbers if number not in by_number]
    if missing or len(by_number) != count:
        shown = ", ".join(missing[:MAX_SHOWN]) + (", ..." if len(missing) > MAX_SHOWN else "")
        raise BackupError(f"QR codes are missing: {shown or 'inconsistent numbering'} of {count}")
    readings = [sorted(by_number[number]) for number in numbers]
    for index, pieces in enumerate(readings[:-1]):
        readings[index] = [piece for piece in pieces if len(piece) == QR_PART_BYTES]
        if not readings[index]:
            raise BackupError(f"QR code {index + 1} is damaged; scan it again")
    return readings


def _candidates(readings: Sequence[Sequence[bytes]]) -> Iterator[bytes]:
    """Yield what a series may hold. Only the checksum tells where the last code ends, and the text after it begins."""
    for *pieces, last in product(*readings):
        start = b"".join(pieces)
        for length in range(len(last), -1, -1):
            yield start + last[:length]


def deflated(encoded: bytes) -> bytes:
    """Compress the links after a change of nodes, which repeat the same public keys many times."""
    return zlib.compress(encoded, 9)


def is_deflated(data: bytes) -> bool:
    """Return True for the result of `deflated`, and False for an encoded struct."""
    return data.startswith(b"\x78")


def inflated(data: bytes, max_bytes: int) -> bytes:
    """Undo `deflated`. Raise BackupError if the data is invalid, or would exceed `max_bytes`."""
    stream = zlib.decompressobj()
    try:
        encoded = stream.decompress(data, max_bytes)
    except zlib.error:
        encoded = b""
    if not stream.eof or stream.unused_data:
        raise BackupError("these QR codes do not contain a valid backup (they cannot be decompressed)")
    return encoded
