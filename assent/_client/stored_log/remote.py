"""A client's open state store, and the locks that its users take."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from assent._client.stored_log.role import read_role
from cluster.errors import ConfigError
from cluster.io.state_store.batches import Position, record_size
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.findings import Code, Empty, Seen, StoreFault
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.protocol import MAX_VERSION, StateStore
from cluster.io.state_store.reading import look
from cluster.io.state_store.renewing import WRITE_BYTES
from cluster.io.state_store.writing import Writer
from cluster.io.storage.datadir import DataDir, DataDirLock
from cluster.io.storage.store import Store
from cluster.process import state_mirror
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.writers import WriterRecord
from cluster.protocol.records.log import NO_WALLET, Head, Record

__all__ = ["Remote", "has_head", "last_writer", "local_log", "next_records", "upload_lock"]


@dataclass(slots=True)
class Remote:
    """A connection to the store of the client in `datadir`, for one thread."""

    datadir: DataDir
    store: StateStore
    writer: Writer
    marks: MarkFile
    location: StoreLocation
    keys: Keys

    @classmethod
    def open(
        cls, datadir: DataDir, keys: Keys, location: StoreLocation | None = None, cluster_id: bytes = b""
    ) -> Remote:
        """Open a store. The defaults are the location in config.yaml and the cluster in the role file."""
        if (location := location or read_config(datadir).state_store) is None:
            raise ConfigError(
                f"{datadir.config_file}: names no state store; run `assent store use WHERE`",
                code="no-state-store",
            )
        sealer = state_mirror.sealer_of(location, keys)
        writer = Writer(sealer, cluster_id or read_role(datadir).cluster_id, 0, os.urandom)
        marks = MarkFile(datadir.path, sealer.owner_tag)
        return cls(datadir, state_mirror.open_store(location, keys), writer, marks, location, keys)

    def look(self, at: Head) -> tuple[Position, bool]:
        """Return where the store's log ends, and whether it includes `at`. Raise StoreFault if it has no log."""
        seen, position = look(self.store, self.writer.sealer, at)
        if isinstance(seen, Empty) or not seen.head.height:
            raise StoreFault(Code.EMPTY, "the store has no log of this client")
        self._check_cluster(seen)
        return position, seen.through == at.hash if seen.head.height > at.height else seen.head == at

    def head_version(self) -> int:
        """Return a number that changes with every write. Raise StoreFault if the store has no log."""
        return self.look(Head(MAX_VERSION, bytes(32)))[0].head_version

    def append(self, position: Position, records: Sequence[Record]) -> Position:
        """Append records, or none, if the log still ends at `position`. Raise VersionConflict otherwise."""
        at_ms = time.time_ns() // 1_000_000
        attempt = (
            self.writer.attempt(position, records, at_ms) if records else self.writer.touch(position, at_ms)
        )
        self.store.put_objects(attempt.items)
        return attempt.position

    def mark(self, position: Position, *, durable: bool = True) -> None:
        """Note locally that the store has held the log up to `position`."""
        self.marks.write(Mark(position.head_version, position.end), durable=durable)

    def close(self) -> None:
        """Close the connection."""
        self.store.close()

    def _check_cluster(self, seen: Seen) -> None:
        if not self.writer.cluster_id:
            self.writer = replace(self.writer, cluster_id=seen.cluster_id)
        if seen.cluster_id != self.writer.cluster_id:
            raise StoreFault(Code.SWAPPED, "the store holds the records of another cluster")


def upload_lock(datadir: DataDir) -> DataDirLock:
    """Take the lock that orders this machine's writes to the store. Take it before the client's lock, never after."""
    return datadir.lock(DEVICE_LOCK_TIMEOUT_S, file=datadir.path / "state-store.lock")


@contextmanager
def local_log(datadir: DataDir) -> Iterator[Store]:
    """Open the local log under the client's lock. Never wait for the store meanwhile, or a rescue would wait too."""
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S), Store.open(datadir.database) as log:
        yield log


def has_head(log: Store, head: Head) -> bool:
    """Return True if `log` starts with the records that end at `head`."""
    return head.height <= log.height and log.hash_at(head.height) == head.hash


def last_writer(log: Store) -> WriterRecord | None:
    """Return the log's newest record of a writer, or None if it has never had a store."""
    return next((decode(record.body, WriterRecord) for record in log.backwards("writer", NO_WALLET)), None)


def next_records(log: Store, first: int) -> list[Record]:
    """Return the verified records from number `first` on that fit into one write."""
    records: list[Record] = []
    size = 0
    for record in log.read(first):
        size += record_size(record)
        if records and size > WRITE_BYTES:
            break
        records.append(record)
    log.verify(first, first + len(records))
    return records
