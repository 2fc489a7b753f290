"""The bounded queue of records from the node's event loop to the thread that uploads them. It never blocks the loop."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Protocol

from cluster.io.state_store.batches import record_size
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.snapshots import DELETION

__all__ = ["RecordLog", "Feed"]

QUEUE_BYTES = 2 * 1024 * 1024
"""The size limit of the queue. Records that do not fit are read from disk later."""

PIECE_BYTES = 256 * 1024
"""The number of bytes read from disk at a time to refill the queue. A larger record is read alone."""


class RecordLog(Protocol):
    """The read-only view of a node's local, hash-chained records that the uploader needs."""

    @property
    def head(self) -> Head:
        """The number of records in the local log, and the hash of the newest one."""

    def hash_at(self, height: int) -> bytes:
        """Return the hash chain's value after the first `height` records."""

    def read(self, first: int = 0) -> Iterator[Record]:
        """Return the records in order, skipping the first `first` of them."""


class Feed:
    """A queue of consecutive records, filled by the node's event loop and drained by the thread that uploads them."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._records: deque[Record] = deque()
        self._bytes = 0
        self._next: int | None = None
        self._finished = False

    def start_at(self, height: int) -> None:
        """Set the number of the first record to upload. Call this once; nothing is queued before the call."""
        self._next = height

    def offer(self, records: Sequence[Record], height: int) -> None:
        """Queue new records (numbered from `height`) for upload. If behind or full, leave them for `fill` to load."""
        if self._next == height and self._has_space:
            self._put(records)

    def fill(self, chain: RecordLog) -> bool:
        """Queue the next records from disk for upload. Return False if none are left or the queue is full."""
        if self._next is None or self._next >= chain.head.height or not self._has_space:
            return False
        chunk: list[Record] = []
        size = 0
        for record in chain.read(self._next):
            if chunk and size + record_size(record) > PIECE_BYTES:
                break
            chunk.append(record)
            size += record_size(record)
        self._put(chunk)
        return True

    def take(self, most_bytes: int, wait_s: float) -> tuple[Record, ...]:
        """Wait up to `wait_s` for records, and return at most `most_bytes` of them.

        The first record is returned even if it is larger. The result is empty after a timeout.
        """
        with self._changed:
            self._changed.wait_for(lambda: self._records or self._finished, wait_s)
            taken: list[Record] = []
            size = 0
            while self._records and (not taken or size + record_size(self._records[0]) <= most_bytes):
                record = self._records.popleft()
                size += record_size(record)
                taken.append(record)
                if record.kind == DELETION:  # its write also replaces older batches
                    break
            self._bytes -= size
            return tuple(taken)

    def finish(self) -> None:
        """Signal that no more records will be queued, and wake a waiting `take`."""
        with self._changed:
            self._finished = True
            self._changed.notify()

    @property
    def finished(self) -> bool:
        """True if `finish` was called and the queue is empty."""
        with self._changed:
            return self._finished and not self._records

    @property
    def _has_space(self) -> bool:
        return self._bytes < QUEUE_BYTES

    def _put(self, records: Sequence[Record]) -> None:
        assert self._next is not None  # records are queued only after `start_at`
        self._next += len(records)
        with self._changed:
            self._records.extend(records)
            self._bytes += sum(map(record_size, records))
            self._changed.notify()
