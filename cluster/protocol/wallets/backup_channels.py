"""Stores what recovers a wallet's channels in its backup file, outside the checksum, since it changes.

The lines are opaque here, so that reading a backup loads no channel code. In an ordinary wallet's file, one
line may hold a node's sealed settings: releases before 14 refuse a new field, but ignore such a line.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from curve import tagged_hash

MAX_LINES = 512

_SETTINGS = b"settings"


class _Channels(msgspec.Struct):
    channels: tuple[str, ...] = ()


def channel_lines(items: Iterable[bytes], settings: bytes = b"") -> tuple[str, ...]:
    """Return the items, and any sealed settings, as hex strings, each with its own checksum."""
    items = (*items, _SETTINGS + settings) if settings else items
    return tuple((item + tagged_hash("assent/backup/channel", item)[:4]).hex() for item in items)


def channels_in(file: bytes) -> tuple[list[bytes], int]:
    """Return the items about channels in a backup file, and the number of damaged ones. QR codes have none."""
    items, damaged = _items_in(file)
    return [item for item in items if not item.startswith(_SETTINGS)], damaged


def settings_in(file: bytes) -> bytes:
    """Return the sealed settings of the node that wrote a backup file, or nothing."""
    return next(
        (item.removeprefix(_SETTINGS) for item in _items_in(file)[0] if item.startswith(_SETTINGS)), b""
    )


def _items_in(file: bytes) -> tuple[list[bytes], int]:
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
