"""Stores what recovers a wallet's channels in its backup file, outside the checksum, since it changes.

The lines are opaque here, so that reading a backup loads no channel code.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from curve import tagged_hash

MAX_LINES = 128


class _Channels(msgspec.Struct):
    channels: tuple[str, ...] = ()


def channel_lines(items: Iterable[bytes]) -> tuple[str, ...]:
    """Return the items as hex strings, each with its own checksum."""
    return tuple((item + tagged_hash("assent/backup/channel", item)[:4]).hex() for item in items)


def channels_in(file: bytes) -> tuple[list[bytes], int]:
    """Return the items about channels in a backup file, and the number of damaged ones. QR codes have none."""
    try:
        lines = msgspec.json.decode(file, type=_Channels).channels
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return [], 0
    intact = [item for line in lines[:MAX_LINES] if (item := _item(line))]
    return intact, len(lines) - len(intact)


def _item(line: str) -> bytes:
    try:
        item = bytes.fromhex(line)[:-4]
    except ValueError:
        return b""
    return item if channel_lines([item]) == (line,) else b""
