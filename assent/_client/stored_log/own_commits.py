"""Keeps a process's newest commits in memory, so that their upload needs neither the client's lock nor its database."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from pathlib import Path

from cluster.io.state_store.batches import record_size
from cluster.io.state_store.renewing import WRITE_BYTES
from cluster.io.storage.store import COMMIT_LISTENERS
from cluster.protocol.records.log import Head, Record

__all__ = ["OwnCommits"]

_MOST_COMMITS = 64


class OwnCommits:
    """Collects this process's commits to one log, until it is dropped or another object does that."""

    def __init__(self, database: Path) -> None:
        self._commits = deque[tuple[Head, Sequence[Record], Head]](maxlen=_MOST_COMMITS)
        COMMIT_LISTENERS[database] = self

    def __call__(self, before: Head, records: Sequence[Record], after: Head) -> None:
        """Note a commit of any thread."""
        if _fit_one_write(records):
            self._commits.append((before, tuple(records), after))

    def between(self, start: Head, end: Head) -> list[Record] | None:
        """Return the records that lead from `start` to `end`, or None if any is missing or they exceed one write."""
        chain: list[Record] = []
        head = start
        for before, records, after in self._commits.copy():
            if before == head != end:
                chain += records
                head = after
        return chain if head == end and _fit_one_write(chain) else None


def _fit_one_write(records: Sequence[Record]) -> bool:
    return sum(map(record_size, records)) <= WRITE_BYTES
