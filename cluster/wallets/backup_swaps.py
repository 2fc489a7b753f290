"""The terms of swaps in a backup's file. They lie outside its checksum, so older copies stay whole copies."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from curve import tagged_hash

MOST_BYTES = 512 * 1024
"""Of terms in one file: the newest thousand swaps or so."""


class _Swaps(msgspec.Struct):
    swaps: tuple[str, ...] = ()


def swap_lines(newest_first: Iterable[bytes]) -> tuple[str, ...]:
    """Terms as a file has them, the oldest first: hex, each with a checksum."""
    lines, size = [], 0
    for terms in newest_first:
        size += len(terms)
        if size > MOST_BYTES:
            break
        lines.append(_line(terms))
    return tuple(reversed(lines))


def swaps_in(file: bytes) -> tuple[list[bytes], int]:
    """The terms in a backup's file, and how many more are damaged. QR codes have none."""
    try:
        lines = msgspec.json.decode(file, type=_Swaps).swaps
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return [], 0
    whole = [terms for line in lines if (terms := _terms(line))]
    return whole, len(lines) - len(whole)


def _line(terms: bytes) -> str:
    return (terms + tagged_hash("assent/backup/swap", terms)[:4]).hex()


def _terms(line: str) -> bytes:
    try:
        terms = bytes.fromhex(line)[:-4]
    except ValueError:
        return b""
    return terms if _line(terms) == line else b""
