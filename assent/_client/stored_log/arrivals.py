"""Notes, by this machine's clock, when it took records from the store.

Whoever has the client's seed can forge any record in the store, with any time. Only this file says which part of the
local log such a thief cannot have written.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from itertools import takewhile
from pathlib import Path

from msgspec import DecodeError, Struct, json

from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.io.storage.store import Store
from cluster.protocol.records.log import Head

__all__ = ["forget_arrivals", "head_before", "note_arrival"]

_MAX_BYTES = 1 << 28


class _Arrival(Struct, frozen=True, array_like=True):
    at_ms: int
    before: Head


def note_arrival(datadir: DataDir, new: Head, confirmed: Head) -> None:
    """Note that the log which ends at `new` is about to replace the local one. Hold the client's lock.

    `confirmed` is what the store was last known to hold. It stands in for a local log that is damaged.
    """
    before = confirmed
    with suppress(ClusterError), Store.open(datadir.database) as log:
        if log.head == new:
            return
        before = log.head
    _write(datadir, [*_read(datadir), _Arrival(time.time_ns() // 1_000_000, before)])


def head_before(datadir: DataDir, since_ms: int) -> Head | None:
    """Return the local log's head before the first arrival since a time, or None if there has been none."""
    return next((arrival.before for arrival in _read(datadir) if arrival.at_ms >= since_ms), None)


def forget_arrivals(datadir: DataDir, since_ms: int) -> None:
    """Note that the log has nothing more of what arrived since a time. Hold the client's lock."""
    _write(datadir, list(takewhile(lambda arrival: arrival.at_ms < since_ms, _read(datadir))))


def _read(datadir: DataDir) -> list[_Arrival]:
    if not exists(file := _file(datadir)):
        return []
    try:
        return json.decode(read_private(file, max_bytes=_MAX_BYTES), type=list[_Arrival])
    except (DecodeError, UnicodeError, StateError):  # any record may have arrived at its last change
        return [_Arrival(file.stat().st_mtime_ns // 1_000_000, Head())]


def _write(datadir: DataDir, arrivals: Sequence[_Arrival]) -> None:
    write_private(_file(datadir), json.encode(arrivals))


def _file(datadir: DataDir) -> Path:
    return datadir.path / "state-store.arrivals"
