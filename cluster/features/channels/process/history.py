"""Deletes a member's or a coordinator's old records about channels in idle time (`keep_channel_history`).

A record that may go holds only the hash of its content, so a deletion changes no hash, and a rollback is detected as
before. Age only delays what the rules allow, so a wrong clock loses no promise.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.snapshots import HistoryDeleted, packed
from cluster.protocol.records.table import read

AT_ONCE, MOST_BYTES, MOST_SPAN = 256, 2**20, 1_024
"""The records, bytes and heights of one deletion. They bound the pause, and the one write to the state store."""

PASS_EVERY_MS = 86_400_000


class Rules(Protocol):
    """What a role may delete."""

    def begins_whole(self, entry: Body) -> bool:
        """Return True for the first record of a whole certified state."""

    def may_delete(self, entry: Body, wallet_id: bytes, *, is_beneath: bool) -> bool:
        """Return True if nothing needs a record. `is_beneath` says that it is older than the last whole state."""


class HistorySweep:
    """Passes over the side data from its oldest record on, once a day, or every `keep_ms` if that is shorter.

    `commit` must store a record through the machine, so that the anchor and the state store follow.
    """

    def __init__(
        self, store: Store, archive: Archive, keep_ms: int, commit: Callable[[Body], object]
    ) -> None:
        self._store, self._archive, self._keep_ms, self._commit = store, archive, keep_ms, commit
        self._next: int | None = None
        self._began_ms = 0
        self._whole_at: dict[bytes, int] = {}

    def step(self, rules: Rules, now_ms: int, copied: int | None = None) -> bool:
        """Do one piece of the work, and return False if none is due.

        `copied` is the number of records in the state store. Later ones stay, or it would get them with a gap.
        """
        if self._store.rest.has_failed:  # reading the damaged record would end the process
            return False
        snapshot = self._store.snapshot
        if self._next is None:
            if abs(now_ms - self._began_ms) < min(self._keep_ms, PASS_EVERY_MS):
                return False
            self._next, self._began_ms = 0, now_ms
            listed = ((height, self._store.at(height)[0]) for height in snapshot.standing)
            self._whole_at = {
                it.wallet_id: at for at, it in listed if it.side and rules.begins_whole(read(it))
            }
        end = snapshot.height if copied is None else min(copied, snapshot.height)
        heights = [height for height in self._store.with_side(self._next, AT_ONCE) if height < end]
        if chosen := self._choose(heights, rules, now_ms):
            self._commit(HistoryDeleted(now_ms, packed(chosen)))
            self._archive.unmark(chosen)
        return True

    def _choose(self, heights: list[int], rules: Rules, now_ms: int) -> dict[int, Record]:
        """Return those of the first of these records that may go, and note where the pass goes on."""
        chosen, size, listed = dict[int, Record](), 0, set(self._store.snapshot.standing)
        self._next = None
        for height in heights:
            if size > MOST_BYTES or height > heights[0] + MOST_SPAN:
                break
            entry = read(record := self._store.at(height)[0])
            if now_ms - self._keep_ms < entry.at_ms <= now_ms:
                self._next = None
                break
            self._next, size = height + 1, size + len(record.side)
            if height in listed or entry.at_ms > now_ms:
                continue
            if rules.may_delete(
                entry, record.wallet_id, is_beneath=height < self._whole_at.get(record.wallet_id, 0)
            ):
                chosen[height] = record
        return chosen
