"""Downloads the store's log into a new file, and puts that in the place of the local log."""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from assent._client.stored_log.arrivals import note_arrival
from assent._client.stored_log.events import ActsUnsettled, LogSetAside, RecordsCopied
from assent._client.stored_log.own_acts import SealedActs, list_acts
from assent._client.stored_log.remote import Remote, has_head
from assent._client.stored_log.role import locked_unless_left
from assent._client.stored_log.unsettled import unsettled_lines
from assent.events import Progress
from cluster.io.presence import exists
from cluster.io.state_store.batches import Position
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.reading import batches_between
from cluster.io.storage.database import remove_with_logs
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import fsync_directory, move
from cluster.io.storage.store import Store
from cluster.io.storage.witness import Witness
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.writers import WriterRecord
from cluster.protocol.records.log import Head, Record

__all__ = ["Download", "replace_log", "set_log_aside", "writers_in"]

_BATCHES_PER_COMMIT, _BATCHES_PER_REPORT = 32, 256


class Download:
    """A growing copy of the store's log. `writers` has its takeovers in order. The caller holds the lock of uploads."""

    def __init__(self, remote: Remote, progress: Progress) -> None:
        self._remote = remote
        self._progress = progress
        self._path = remote.datadir.path / "downloaded.sqlite3"
        remove_with_logs(self._path)
        self._log = Store.create(self._path)
        self._unwritten: list[Record] = []
        self.position = Position()
        self.writers: list[WriterRecord] = []

    def catch_up(self) -> None:
        """Fetch the records that the store has gained. Raise StoreFault if it has lost some of those fetched."""
        remote, height = self._remote, self.position.end.height
        position, has_fetched = remote.look(self.position.end)
        if not has_fetched:
            raise StoreFault(Code.STALE, "it lost records while they were read")
        batches = batches_between(remote.store, remote.writer.sealer, self.position.last, position.last)
        for count, batch in enumerate(batches, 1):
            self._add(batch.records[max(0, height - batch.first) :])
            if count % _BATCHES_PER_COMMIT == 0:
                self._write()
            if count % _BATCHES_PER_REPORT == 0:
                self._progress(RecordsCopied(batch.first, position.end.height))
        self.position = position

    def append(self, records: Sequence[Record]) -> None:
        """Append to the store and to this copy. Raise VersionConflict if the store has changed since `catch_up`."""
        self.position = self._remote.append(self.position, records)
        self._add(records)

    def includes(self, head: Head) -> bool:
        """Return True if this copy starts with the records that end at `head`."""
        self._write()
        return has_head(self._log, head)

    def install(self, sealed_acts: SealedActs) -> None:
        """Make this copy the local log. If the earlier log has anything else, list its acts and set it aside."""
        self._write()
        datadir, aside = self._remote.datadir, None
        with locked_unless_left(datadir):
            mark = self._remote.marks.read()
            note_arrival(datadir, self._log.head, mark.head)
            if exists(datadir.database) and list_acts(datadir, self._log, mark, sealed_acts):
                aside = set_log_aside(datadir.database)
            self._log.close()
            replace_log(datadir, self._path)
        self._remote.mark(self.position)
        if aside is not None:
            self._progress(LogSetAside(str(aside)))
        if lines := unsettled_lines(datadir):
            self._progress(ActsUnsettled(tuple(lines)))

    def close(self) -> None:
        """Delete the copy, unless it was installed."""
        self._log.close()
        remove_with_logs(self._path)
        Witness.beside(self._path).unlink(missing_ok=True)

    def _add(self, records: Sequence[Record]) -> None:
        self._unwritten += records
        self.writers += writers_in(records)

    def _write(self) -> None:
        self._log.append(self._unwritten)
        self._unwritten = []


def writers_in(records: Sequence[Record]) -> list[WriterRecord]:
    """Return the takeovers among a store's records. Raise StoreFault if one cannot be decoded."""
    try:
        return [decode(record.body, WriterRecord) for record in records if record.kind == "writer"]
    except ValueError:
        raise StoreFault(Code.DAMAGED, "its log has an invalid record of a writer") from None


def replace_log(datadir: DataDir, new: Path) -> None:
    """Move a closed log into the place of the client's. Hold the client's lock."""
    _clear_witness(datadir.database)
    Path(f"{datadir.database}-wal").unlink(missing_ok=True)
    move(new, datadir.database, replace=True)
    Store.open(datadir.database).close()


def set_log_aside(database: Path) -> Path:
    """Link the log into a new folder, so that a crash never leaves the directory without one. It may be damaged."""
    prefix = time.strftime("set-aside-%Y%m%d-%H%M%S-", time.gmtime())
    folder = Path(tempfile.mkdtemp(prefix=prefix, dir=database.parent))
    for file in (database, Path(f"{database}-wal")):
        if exists(file):
            os.link(file, folder / file.name)
    fsync_directory(folder)
    fsync_directory(database.parent)
    return folder / database.name


def _clear_witness(database: Path) -> None:
    """Keep the file itself, since running processes watch it."""
    witness = Witness(database)
    witness.write(Head())
    witness.close()
