"""Brings the store up to the writer's log, and notices when another copy of the client has written to it."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from assent._client.datadir.stamps import log_stamp
from assent._client.datadir.store_use import NotKept
from assent._client.stored_log.continuity import Continuity
from assent._client.stored_log.remote import Remote, has_head, local_log, next_records, upload_lock
from assent._client.stored_log.role import Role, move_file, read_role, standby_text, write_role
from cluster.io.presence import exists
from cluster.io.state_store.batches import Position, record_size
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.protocol import StoreUnavailable, VersionConflict
from cluster.io.state_store.renewing import WRITE_BYTES
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import COMMIT_LISTENERS
from cluster.io.storage.witness import Witness
from cluster.protocol.records.log import Head, Record

__all__ = ["Uploads"]

_TRIES = 5

_POSITION_LIFE_S = 2.0
"""How long a write may follow the last one without a read. A restored store can reach the same versions again."""

_MOST_COMMITS = 64


class Uploads:
    """One process's writes of one generation of the local log."""

    def __init__(self, datadir: DataDir, continuity: Continuity | None = None) -> None:
        self._datadir = datadir
        self._continuity = continuity
        self._generation = read_role(datadir).generation
        self._position: Position | None = None
        self._written_at: float | None = None
        self._own: OwnCommits | None = None

    def is_outdated(self) -> bool:
        """Return True if the local log has been replaced since this object was made."""
        return self._is_restored() or read_role(self._datadir).generation != self._generation

    def _is_restored(self) -> bool:
        return self._continuity is not None and self._continuity.is_broken

    def check_writer(self) -> None:
        """Raise NotKept unless this directory is the writer, and still has the log that this process began with."""
        role = read_role(self._datadir)
        if role.role is Role.STANDBY or not role.term:
            raise NotKept(standby_text(role), code="not-writer")
        if role.role is Role.BEHIND or role.generation != self._generation:
            raise NotKept(
                "the state store has a newer log than the one that this began with; try again",
                code="log-replaced",
            )
        if self._is_restored():
            raise NotKept(
                "an older copy has replaced the log that this began with; try again", code="log-replaced"
            )

    def upload(self, remote: Remote) -> int:
        """Write at least once, and return how many records the store has confirmed. They include all present ones."""
        with upload_lock(self._datadir):
            self.check_writer()
            for _ in range(_TRIES):
                try:
                    self._finish_move(remote)
                    return self._upload(remote)
                except VersionConflict:
                    continue  # a rival has written, or a write of ours has arrived late; the next read tells which
        raise StoreUnavailable(f"{remote.store.where}: it rejects every write; run `assent store check`")

    def _finish_move(self, remote: Remote) -> None:
        if self._written_at is None and exists(move_file(self._datadir)):
            from assent._client.stored_log.succeeding import finish_move

            finish_move(remote)
            self.check_writer()

    def _upload(self, remote: Remote) -> int:
        mark = remote.marks.read()
        position = self._start(remote, mark)
        has_unmarked = position.end != mark.head
        records, height = self._records_after(position)
        while True:
            # Records that a read has shown are not confirmed: the store's replica may lack them.
            position = remote.append(position, records)
            # `store leave` takes back the channel orders beyond the mark, so it must cover those that have left.
            has_order = any(record.kind == "payment-channel-request" for record in records)
            remote.mark(position, durable=has_order or has_unmarked)
            if position.end.height >= height:
                break
            records, _ = self._records_after(position)
        self._position = position
        self._own = self._own or OwnCommits(self._datadir.database)
        self._written_at = time.time()  # the monotonic clock stops while a machine sleeps
        return position.end.height

    def _start(self, remote: Remote, mark: Mark) -> Position:
        last, self._position = self._position, None
        is_recent = abs(time.time() - (self._written_at or 0)) < _POSITION_LIFE_S
        if last is not None and is_recent and mark == Mark(last.head_version, last.end):
            return last
        position, has_mark = remote.look(mark.head)
        if not has_mark:
            raise StoreFault(
                Code.STALE, f"it lacks some of the {mark.head.height:,} records that it confirmed"
            )
        return position

    def _records_after(self, position: Position) -> tuple[list[Record], int]:
        """Return the next records to write, and the log's height. Give up the role if the store has other records."""
        head = Witness.head_in(log_stamp(self._datadir))
        is_seen = self._continuity is not None and self._continuity.head == head
        if (
            is_seen
            and self._own is not None
            and (records := self._own.between(position.end, head)) is not None
        ):
            return records, head.height
        with local_log(self._datadir) as log:
            if not self._is_restored() and has_head(log, position.end):
                return next_records(log, position.end.height), log.height
            self.check_writer()  # `store leave` does not wait for an upload
            role = read_role(self._datadir)
            # A directory that falls behind while it runs was not restored, so another copy is at work.
            term = role.term if self._written_at is None else b""
            write_role(self._datadir, replace(role, role=Role.BEHIND, term=term, writer=""))
        self.check_writer()
        raise AssertionError("only the writer passes that check")


# Keeps a process's newest commits in memory, so that their upload needs neither the client's lock nor its database.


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
