"""Reads a whole record log without its lock and without changing a file, also while its process appends to it.

That process locks the database exclusively. So the main file is read in place as an immutable one, and the newest
records, which only the write-ahead log has, are read from a temporary copy. A checkpoint can tear either read. The
hash chain shows that, and the read is then repeated from the last verified record.
"""

from __future__ import annotations

import os
import shutil
import signal
import sqlite3
import tempfile
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import exists, is_file
from cluster.io.storage.database import connect, prepare
from cluster.io.storage.schema import MAX_BODY_BYTES, checked_release, record_table_is_ours
from cluster.io.storage.verifying import Row, row_hash_matches, stream
from cluster.io.storage.witness import WITNESS_BYTES, Witness
from cluster.protocol.records.log import Head, Record

__all__ = ["LogScan"]

_TRIES = 4
"""How often a read may fail at one record before a copy of the whole database decides whether that is a fault."""

_PAUSE_S = 0.01

_RECORD_ROOT_PAGE = 2
_INTERIOR_PAGE = b"\x05"
_MAX_DEPTH = 20

_Opener = Callable[[Path], AbstractContextManager[sqlite3.Connection]]


class LogScan:
    """One pass over the records that a log had when the pass was created, and perhaps a few later ones.

    Attributes:
        noted: the head in the witness file, which the log must reach.
        head: the number of records that have been verified, and the hash of the last.
    """

    def __init__(self, path: Path) -> None:
        """Prepare to read the database at `path`. Raise StateError if it is missing."""
        if not is_file(path):
            raise StateError(f"{path}: the database is missing", code="database-missing")
        self._path = path
        self.noted = _witnessed(path)
        self.head = Head()
        self._unconfirmed: tuple[int, Record] | None = None

    def records(self) -> Iterator[tuple[int, Record]]:
        """Yield each record after its number, without side data.

        A record is yielded only once the next one has repeated its hash, since whoever alters a record can also
        recompute that. Raise StateError at the first record that is altered, damaged or missing.
        """
        try:
            yield from self._read_to_end()
        except StateError as fault:
            if self._unconfirmed is not None and not isinstance(fault, _Unlinked):
                yield self._unconfirmed
            raise
        if self._unconfirmed is not None:
            yield self._unconfirmed

    def _read_to_end(self) -> Iterator[tuple[int, Record]]:
        for copies in range(1, _TRIES + 1):
            failures = 0
            while failures < _TRIES:
                time.sleep(failures * _PAUSE_S)
                before = self.head
                if (yield from self._try_in_place()):
                    return
                failures = failures + 1 if self.head == before else 0
            noted = _witnessed(self._path)
            try:
                yield from self._read_whole_copy()
            except StateError:
                if copies == _TRIES or _witnessed(self._path) == noted:  # a commit may have torn the copy
                    raise
            else:
                return

    def _try_in_place(self) -> Generator[tuple[int, Record], None, bool]:
        """Read on from `head`, and return True if that has reached the end of the log."""
        try:
            yield from self._read(_in_place)
            is_appending = _witnessed(self._path) != self.noted
            if _has_log(self._path) and not (is_appending and self.head.height >= self.noted.height):
                yield from self._read(partial(_copied, copy=_copy_right_edge))
        except (StateError, OSError):
            return False
        return self.head.height >= self.noted.height

    def _read_whole_copy(self) -> Iterator[tuple[int, Record]]:
        yield from self._read(partial(_copied, copy=shutil.copyfile))
        if self.head.height < self.noted.height:
            raise StateError(
                f"{self._path}: had {self.noted.height} records, but has only {self.head.height} now; "
                "it is an older copy, or lacks its -wal file",
                code="database-rolled-back",
            )

    def _read(self, opened: _Opener) -> Iterator[tuple[int, Record]]:
        try:
            with opened(self._path) as connection:
                checked_release(self._path, connection)
                if not record_table_is_ours(connection):
                    raise StateError(f"{self._path}: its tables were altered", code="database-altered")
                for row in stream(connection, self.head.height):
                    self._check(row)
                    confirmed = self._unconfirmed
                    self._unconfirmed = row[0], Record(row[2], row[1], row[3])
                    self.head = Head(row[0] + 1, row[5])
                    if confirmed is not None:
                        yield confirmed
        except (sqlite3.Error, UnicodeError):
            raise StateError(
                f"{self._path}: the database is damaged, and record {self.head.height} cannot be read",
                code="database-damaged",
            ) from None

    def _check(self, row: Row) -> None:
        height = self.head.height
        if row[0] != height or not row_hash_matches(row):
            text = f"record {height} is missing or does not match its hash"
            raise StateError(f"{self._path}: {text}; the record log was altered", code="database-altered")
        if row[4] != self.head.hash:
            text = f"record {height} does not follow the one before it"
            raise _Unlinked(f"{self._path}: {text}; the record log was altered", code="database-altered")
        if height + 1 == self.noted.height and row[5] != self.noted.hash:
            text = f"record {height} is not the one that {Witness.beside(self._path).name} notes"
            raise _Unlinked(f"{self._path}: {text}; the record log was altered", code="database-altered")


class _Unlinked(StateError):
    """A record matches its own hash, but not its neighbour's, so the one before it may be the altered one."""


def _witnessed(path: Path) -> Head:
    with suppress(FileNotFoundError), Witness.beside(path).open("rb") as file:
        return Witness.head_in(file.read(WITNESS_BYTES + 1))
    return Head()


def _log_of(path: Path) -> Path:
    return path.with_name(path.name + "-wal")


def _has_log(path: Path) -> bool:
    return exists(_log_of(path)) and _log_of(path).stat().st_size > 0


@contextmanager
def _in_place(path: Path) -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?immutable=1", uri=True)) as connection:
        connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_BODY_BYTES + 64 * 1024)
        connection.execute("PRAGMA trusted_schema = OFF")
        connection.execute("PRAGMA cell_size_check = ON")
        yield connection


@contextmanager
def _copied(path: Path, copy: Callable[[Path, Path], object]) -> Iterator[sqlite3.Connection]:
    """Open a copy whose files are already unlinked, so that no records are left behind if the process is ended."""
    with ExitStack() as stack:
        with _stops_deferred(), tempfile.TemporaryDirectory(prefix="assent-log-") as folder:
            target = Path(folder) / path.name
            copy(path, target)
            with suppress(FileNotFoundError):
                shutil.copyfile(_log_of(path), _log_of(target))
            connection = stack.enter_context(closing(connect(target)))
            prepare(connection)
            connection.execute("PRAGMA user_version").fetchone()  # the first read opens the write-ahead log
        yield connection


@contextmanager
def _stops_deferred() -> Iterator[None]:
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _copy_right_edge(path: Path, target: Path) -> None:
    """Make a sparse copy with the schema and the pages that lead to the last record (sqlite.org/fileformat.html).

    Records are only appended, so the write-ahead log has every other page of the records after that one.
    """
    with path.open("rb") as source, target.open("wb") as sparse:
        page_bytes = int.from_bytes(os.pread(source.fileno(), 2, 16), "big")
        sparse.write(os.pread(source.fileno(), page_bytes, 0))
        number = _RECORD_ROOT_PAGE
        for _ in range(_MAX_DEPTH):
            sparse.seek((number - 1) * page_bytes)
            page = os.pread(source.fileno(), page_bytes, sparse.tell())
            sparse.write(page)
            if not page.startswith(_INTERIOR_PAGE):
                break
            number = int.from_bytes(page[8:12], "big")
        sparse.truncate(os.fstat(source.fileno()).st_size)
