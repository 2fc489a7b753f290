"""Reads, verifies and writes the file of a book in pieces."""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from assent._client.channels.dealing.sizes import file_bytes, megabytes
from cluster.errors import StateError, UsageError
from cluster.features.channels.process.book_files import spare_bytes
from cluster.features.channels.protocol.clients.requests import BOOK_PIECE_BYTES
from cluster.io.presence import is_file, paths_in
from cluster.io.settings.user_files import STANDARD_INPUT, read_user_file
from cluster.io.storage.files import move, sync
from frost.locks import LOCK_SIZE
from lightning.book import BookHeader
from lightning.book_index import Indexer, dealt_size
from lightning.dealing import MAX_FILE_SIZE, MAX_HEAD_SIZE, read_header
from lightning.values import Refusal

__all__ = ["BookFile", "check_disk", "finish", "opened_book", "unfinished_book"]

_PREFIX, _SUFFIX = ".assent-book-", ".part"


@dataclass(frozen=True, slots=True)
class BookFile:
    """An open book whose header is verified. `size` leaves out the index, if the file is from a host's disk."""

    path: Path
    header: BookHeader
    size: int
    _file: IO[bytes]

    def piece(self, offset: int) -> bytes:
        """Return as many bytes from `offset` on as fit into a request."""
        with _reading(self.path):
            return os.pread(self._file.fileno(), min(BOOK_PIECE_BYTES, self.size - offset), offset)

    def pieces(self) -> Iterator[bytes]:
        """Yield the whole book."""
        return map(self.piece, range(0, self.size, BOOK_PIECE_BYTES))

    def verify(self, network: str, key: bytes, report: Callable[[int, int], object]) -> None:
        """Raise UsageError unless the locks are those that the dealer signed."""
        indexer = Indexer(self.header, network, key)
        with _reading(self.path):
            for piece in self.pieces():
                if indexer.add(piece) is not None:
                    return
                report(indexer.size // LOCK_SIZE, self.size // LOCK_SIZE)
        raise UsageError(
            f"{self.path}: the book has {indexer.size:,} bytes instead of {self.size:,}; copy it again from the "
            "dealer, or deal a new book",
            code="invalid-book",
        )


@contextmanager
def opened_book(path: Path, network: str, key: bytes, spool: Path | None = None) -> Iterator[BookFile]:
    """Open a wallet's book, or raise ClusterError. Standard input is first copied to a file in the folder `spool`."""
    with ExitStack() as stack:
        with _reading(path):
            if path == STANDARD_INPUT:
                file: IO[bytes] = stack.enter_context(tempfile.TemporaryFile(dir=spool))
                _spool(file, network, key)
            else:
                if not is_file(path):
                    read_user_file(
                        path, max_bytes=0
                    )  # raises the error that every command gives for such a path
                file = stack.enter_context(path.open("rb"))
            header = read_header(head := os.pread(file.fileno(), MAX_HEAD_SIZE, 0), network, key)
        yield BookFile(path, header, dealt_size(head, header), file)


def check_disk(directory: Path, bits: int, count: int = 1, *, keeps_spare: bool = True) -> None:
    """Raise StateError unless these books fit. With `keeps_spare`, they must leave space for a node's records."""
    _remove_unfinished(directory)
    needed = count * (MAX_HEAD_SIZE + file_bytes(bits)) + (spare_bytes(bits) if keeps_spare else 0)
    if (free := shutil.disk_usage(directory).free) < needed:
        raise StateError(
            f"{directory}: this needs {megabytes(needed)} of free disk; free another {megabytes(needed - free)}, or "
            "choose a smaller book",
            code="write-failed",
        )


@contextmanager
def unfinished_book(directory: Path, bits: int) -> Iterator[IO[bytes]]:
    """Yield a hidden file, which is deleted unless it is passed to `finish`. Raise StateError if writing fails."""
    try:
        with tempfile.NamedTemporaryFile(prefix=_PREFIX, suffix=_SUFFIX, dir=directory, delete=False) as file:
            try:
                with suppress(OSError):  # where no lock works, `_remove_unfinished` removes nothing
                    fcntl.flock(file, fcntl.LOCK_EX)
                file.truncate(file_bytes(bits))  # FAT32 cannot hold the largest book, and must say so now
                yield file
            finally:
                Path(file.name).unlink(missing_ok=True)
    except OSError as error:
        raise StateError(
            f"{directory}: the book was not written ({error.strerror}); check that disk", code="write-failed"
        ) from None


def finish(file: IO[bytes], path: Path) -> None:
    """Give a file from `unfinished_book` its name, durably."""
    file.flush()
    sync(file.fileno())
    move(Path(file.name), path, replace=True)


def _remove_unfinished(directory: Path) -> None:
    """Delete what killed commands have left. A running one holds the lock of its file."""
    for path in paths_in(directory, f"{_PREFIX}*{_SUFFIX}"):
        with suppress(OSError), path.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            path.unlink()


def _spool(file: IO[bytes], network: str, key: bytes) -> None:
    with open(0, "rb", closefd=False) as source:
        read_header(piece := source.read(BOOK_PIECE_BYTES), network, key)
        while piece and file.tell() < 2 * MAX_FILE_SIZE:
            file.write(piece)
            piece = source.read(BOOK_PIECE_BYTES)
    file.flush()
    read_user_file(STANDARD_INPUT, max_bytes=0)  # refuses any rest, and gives later prompts the terminal


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    try:
        yield
    except Refusal as refusal:
        raise UsageError(f"{path}: {refusal.reason}", code="invalid-book") from None
    except OSError as error:
        raise StateError(
            f"{path}: cannot be read ({error.strerror}); check the path and its permissions",
            code="file-unreadable",
        ) from None
