"""Stores Lightning swap terms in a backup file, outside its checksum so that new swaps do not outdate old copies."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from curve import tagged_hash

MAX_SWAP_BYTES = 512 * 1024
"""Size limit of the swap terms in one file: enough for about the newest thousand swaps."""


class _Swaps(msgspec.Struct):
    swaps: tuple[str, ...] = ()


def swap_lines(newest_first: Iterable[bytes]) -> tuple[str, ...]:
    """Encode as many recent swaps as fit in a backup file. Return them oldest first, as checksummed hex strings."""
    lines, size = [], 0
    for terms in newest_first:
        size += len(terms)
        if size > MAX_SWAP_BYTES:
            break
        lines.append(_line(terms))
    return tuple(reversed(lines))


def swaps_in(file: bytes) -> tuple[list[bytes], int]:
    """Return (the serialised swaps in a backup file, the number skipped as damaged). QR backups contain no swaps."""
    try:
        lines = msgspec.json.decode(file, type=_Swaps).swaps
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return [], 0
    intact = [terms for line in lines if (terms := _terms(line))]
    return intact, len(lines) - len(intact)


def _line(terms: bytes) -> str:
    return (terms + tagged_hash("assent/backup/swap", terms)[:4]).hex()


def _terms(line: str) -> bytes:
    try:
        terms = bytes.fromhex(line)[:-4]
    except ValueError:
        return b""
    return terms if _line(terms) == line else b""
