"""Remembers what each entry of `notify` has been told of the node's news, so that a restart repeats and loses none."""

from __future__ import annotations

from pathlib import Path

from msgspec import DecodeError, Struct, json

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.files import read_private, write_private

__all__ = ["Announced", "Told", "read_announced", "store_announced"]

_FILE = "announced.json"
_MAX_FILE_BYTES = 64 * 1024 * 1024


class Told(Struct, omit_defaults=True):
    """When a message was sent. If it was about something open, `due_ms` is the first date known for that."""

    at_ms: int
    was_open: bool = False
    due_ms: int | None = None


class Announced(Struct):
    """One entry's progress. Nothing that ended before `since_ms` is news. `first` and `mark` are as in `GetNews`."""

    since_ms: int
    first: int = 0
    mark: str = ""
    told: dict[str, Told] = {}


def read_announced(directory: Path) -> dict[str, Announced]:
    """Return the progress of each entry, by the id of its subscription. Raise StateError if it cannot be read."""
    file = directory / _FILE
    if not exists(file):
        return {}
    try:
        return json.decode(read_private(file, max_bytes=_MAX_FILE_BYTES), type=dict[str, Announced])
    except (DecodeError, UnicodeDecodeError):
        raise StateError(f"{file}: is damaged", code="subscriptions-damaged") from None


def store_announced(directory: Path, announced: dict[str, Announced]) -> None:
    """Replace the progress of all entries."""
    write_private(directory / _FILE, json.encode(announced))
