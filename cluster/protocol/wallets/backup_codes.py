"""Splits bytes into a series of QR code texts, `ASSENT1/SERIES/part/of/checksum/data`, and joins them again."""

from __future__ import annotations

import base64
import re
import zlib
from collections.abc import Sequence

from curve import tagged_hash

QR_PART_BYTES = 800
"""Payload bytes per QR code, few enough for an ordinary camera to read from a screen or paper."""

MAX_SHOWN = 20
"""The maximum number of missing QR codes that an error lists."""

_PART = re.compile(r"ASSENT1/(ACKS/|LINKS/|)([0-9]{1,4})/([0-9]{1,4})/([0-9A-F]{8})/([A-Z2-7]+)")

Code = Sequence[str]
"""The number, count, checksum and data of one code."""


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


def by_series(data: bytes) -> dict[str, list[Code]]:
    """Sort texts by series: "" for the main codes, `ACKS` and `LINKS`. Raise BackupError for any other text."""
    series: dict[str, list[Code]] = {"": [], "ACKS": [], "LINKS": []}
    for line in data.decode("ascii", "replace").split():
        match = _PART.fullmatch(line)
        if match is None:
            raise BackupError("the input contains text that is not from a backup's QR codes")
        series[match[1].rstrip("/")].append(match.groups()[1:])
    return series


def joined(codes: Sequence[Code]) -> bytes:
    """Join one series. Raise BackupError if a code is missing, damaged or from another backup."""
    if not codes:
        raise BackupError("the backup's main QR codes are missing")
    pieces: dict[int, bytes] = {}
    for number, _, _, text in codes:
        try:
            pieces[int(number)] = base64.b32decode(text + "=" * (-len(text) % 8))
        except ValueError:
            raise BackupError(f"QR code {number} is damaged; scan it again") from None
    if len({(int(count), check) for _, count, check, _ in codes}) != 1:
        raise BackupError("these QR codes are from different backups")
    _, count, check, _ = codes[0]
    numbers = range(1, int(count) + 1)
    missing = [str(number) for number in numbers if number not in pieces]
    if missing or len(pieces) != len(numbers):
        shown = ", ".join(missing[:MAX_SHOWN]) + (", ..." if len(missing) > MAX_SHOWN else "")
        raise BackupError(f"QR codes are missing: {shown or 'inconsistent numbering'} of {count}")
    encoded = b"".join(pieces[number] for number in numbers)
    if checksum(encoded).upper() != check:
        raise BackupError("these QR codes are damaged (checksum mismatch); scan them again")
    return encoded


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
