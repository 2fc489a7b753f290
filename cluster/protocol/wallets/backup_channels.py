"""Stores what recovers a wallet's channels in its backup file, outside the checksum, since it changes.

The lines are opaque here, so that reading a backup loads no channel code. In an ordinary wallet's file, they hold
a node's sealed settings and policies, and all nodes' notes.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

import msgspec

from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.messages.codec import decode, encode
from curve import tagged_hash

MAX_LINES = 512

_SETTINGS = b"settings"
_POLICIES = b"policies"
_NOTE = b"device note"


@dataclass(frozen=True, slots=True)
class Rules:
    """The sealed policies of the node that wrote a backup, and the nodes' notes. A reader must verify both."""

    policies: bytes = b""
    notes: tuple[SignedNote, ...] = ()


NO_RULES = Rules()


class _Channels(msgspec.Struct):
    channels: tuple[str, ...] = ()


def channel_lines(items: Iterable[bytes], settings: bytes = b"", rules: Rules = NO_RULES) -> tuple[str, ...]:
    """Return the items, and any sealed settings and rules, as hex strings, each with its own checksum."""
    sealed = ((_SETTINGS, settings), (_POLICIES, rules.policies))
    notes = (_NOTE + encode(note) for note in rules.notes)
    items = (*items, *(label + data for label, data in sealed if data), *notes)
    return tuple((item + tagged_hash("assent/backup/channel", item)[:4]).hex() for item in items)


def channels_in(file: bytes) -> tuple[list[bytes], int]:
    """Return the items about channels in a backup file, and the number of damaged ones. QR codes have none."""
    items, damaged = _items_in(file)
    return [item for item in items if not item.startswith((_SETTINGS, _POLICIES, _NOTE))], damaged


def settings_in(file: bytes) -> bytes:
    """Return the sealed settings of the node that wrote a backup file, or nothing."""
    return next(iter(_labelled(_items_in(file)[0], _SETTINGS)), b"")


def rules_in(file: bytes) -> Rules:
    """Return the sealed policies and the notes in a backup file, without any that are damaged."""
    items, notes = _items_in(file)[0], []
    for item in _labelled(items, _NOTE):
        with suppress(ValueError):
            notes.append(decode(item, SignedNote))
    return Rules(next(iter(_labelled(items, _POLICIES)), b""), tuple(notes))


def _labelled(items: Iterable[bytes], label: bytes) -> list[bytes]:
    return [item.removeprefix(label) for item in items if item.startswith(label)]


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
