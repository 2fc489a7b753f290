"""The books that a host keeps in its data directory: `books/WALLET/BOOK.book`, each followed by its index.

A file gets that name only when it is verified and on disk. An upload that a restart interrupts starts again.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from cluster.features.channels.protocol.clients.requests import MAX_BOOKS
from cluster.io.presence import paths_in
from cluster.io.storage.files import fsync_directory, move, sync
from frost.locks import LOCK_SIZE
from lightning.book import BOOK_TAG, MAX_SMALL_BITS, BookHeader
from lightning.book_index import IndexedBook, Indexer, locks_size
from lightning.group import Group
from lightning.values import MAX_CHANNELS, Refusal

MAX_FILES = MAX_BOOKS + MAX_CHANNELS
MAX_BYTES = 128 * 1024**3
"""The limits on one wallet's books."""

MAX_UPLOADS = 4
"""The most unfinished uploads of one wallet. A further one replaces the one that has been idle longest."""

SPARE_BYTES = 32 * 1024**2
"""The disk space that a book must leave, since a coordinator stops when it cannot store its records."""


LARGE_SPARE_BYTES = 2 * 1024**3
"""What a large book must leave, since a member on the same disk needs that much."""


def spare_bytes(bits: int) -> int:
    """Return the disk space that a book of this size must leave."""
    return LARGE_SPARE_BYTES if bits > MAX_SMALL_BITS else SPARE_BYTES


class BookFiles:
    """Implements `cluster.features.channels.host.ports.Books`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._wallets: dict[bytes, _WalletBooks] = {}

    def headers(self, group: Group) -> Sequence[BookHeader]:
        """Return the headers of the wallet's complete books, oldest first."""
        return [book.header for book in self._of(group).books.values() if not book.is_damaged]

    def book(self, group: Group, book_id: bytes) -> IndexedBook | None:
        """Return a complete book, or None if it is missing or known to be damaged."""
        return self._of(group).intact(book_id)

    def check_space(self, group: Group, bits: int, count: int) -> None:
        """Raise Refusal unless this many more books of this size fit."""
        with _storing():
            self._of(group).check_space(bits, count)

    def add_piece(self, group: Group, header: BookHeader, offset: int, data: bytes) -> int:
        """Store a piece if it is the next one, and return the number of bytes held. Raise Refusal on failure."""
        return self._of(group).add_piece(header, offset, data)

    def delete(self, group: Group, book_id: bytes) -> None:
        """Delete a book's file, if it exists."""
        self._of(group).delete(book_id)

    def _of(self, group: Group) -> _WalletBooks:
        if group.wallet_id not in self._wallets:
            self._wallets[group.wallet_id] = _WalletBooks(self._directory / group.wallet_id.hex()[:16], group)
        return self._wallets[group.wallet_id]


class _WalletBooks:
    def __init__(self, directory: Path, group: Group) -> None:
        self._directory, self._group = directory, group
        self._uploads: dict[bytes, Indexer] = {}
        self.books: dict[bytes, IndexedBook] = {}
        for path in paths_in(directory, "*.part"):
            _remove(path)
        for path in sorted(paths_in(directory, "*.book"), key=_modified_ns):
            # A file that fails stays, since the fault may pass. A new upload of the book replaces it.
            with suppress(Refusal):
                self._load(path)

    def intact(self, book_id: bytes) -> IndexedBook | None:
        book = self.books.get(book_id)
        return None if book is None or book.is_damaged else book

    def add_piece(self, header: BookHeader, offset: int, data: bytes) -> int:
        if (book := self.intact(header.id)) is not None:
            if book.header != header:
                raise Refusal(BOOK_TAG, "the host has another book with this id", "deal a new book")
            return book.size
        upload = self._uploads.get(header.id)
        held = upload.size if upload is not None and upload.header == header else 0
        if offset != held or not data:
            return held
        try:
            with _storing():
                self._append(upload if upload is not None and held else self._begin(header), data)
        except Refusal:
            self._abandon(header.id)
            raise
        return held + len(data)

    def delete(self, book_id: bytes) -> None:
        self._abandon(book_id)
        self.books.pop(book_id, None)
        _remove(self._path(book_id, "book"))

    def _begin(self, header: BookHeader) -> Indexer:
        self._abandon(header.id)
        if len(self._uploads) >= MAX_UPLOADS:
            self._abandon(next(iter(self._uploads)))
        self.check_space(header.bits, 1, replaced=header.id)
        return Indexer(header, self._group.network, self._group.key)

    def check_space(self, bits: int, count: int, replaced: bytes = b"") -> None:
        for directory in (self._directory.parent, self._directory):
            directory.mkdir(mode=0o700, exist_ok=True)
            fsync_directory(directory.parent)
        uploads = self._uploads.values()
        coming = [2 * LOCK_SIZE << bits] * count + [locks_size(upload.header) for upload in uploads]
        sizes = [*coming, *(book.size for book in self.books.values() if book.header.id != replaced)]
        if len(sizes) > MAX_FILES or sum(sizes) > MAX_BYTES:
            limit = f"{MAX_FILES} books or {MAX_BYTES >> 30} GiB"
            raise Refusal(BOOK_TAG, f"the host keeps at most {limit} for a wallet", "use those that it has")
        needed = sum(coming) - sum(upload.size for upload in uploads) + spare_bytes(bits)
        if (lacking := needed - shutil.disk_usage(self._directory).free) > 0:
            advice = f"free {-(-lacking // 10**6):,} MB there, and run this command again"
            raise Refusal(BOOK_TAG, "the host's disk is too full for the book", f"{advice}")

    def _append(self, upload: Indexer, data: bytes) -> None:
        book_id, index = upload.header.id, upload.add(data)
        with open(self._path(book_id, "part"), "ab", opener=partial(os.open, mode=0o600)) as file:
            file.write(data + (index or b""))
            file.flush()
            sync(file.fileno())  # for each piece, so that no single call waits for the whole book
        self._uploads.pop(book_id, None)
        if index is None:
            self._uploads[book_id] = upload
        else:
            move(self._path(book_id, "part"), self._path(book_id, "book"), replace=True)
            self._load(self._path(book_id, "book"))

    def _load(self, path: Path) -> None:
        book = IndexedBook(partial(_read_at, path), self._group.network, self._group.key)
        if path == self._path(book.header.id, "book"):
            self.books[book.header.id] = book

    def _abandon(self, book_id: bytes) -> None:
        self._uploads.pop(book_id, None)
        _remove(self._path(book_id, "part"))

    def _path(self, book_id: bytes, suffix: str) -> Path:
        return self._directory / f"{book_id.hex()}.{suffix}"


@contextmanager
def _storing() -> Iterator[None]:
    try:
        yield
    except OSError as fault:
        reason = (fault.strerror or type(fault).__name__).lower()
        raise Refusal(BOOK_TAG, f"the host cannot store the book ({reason})", "check its disk") from None


def _read_at(path: Path, offset: int, size: int) -> bytes:
    """Return bytes of a file, or none if it cannot be read, which the book then reports as damage."""
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return file.read(size)
    except OSError:
        return b""


def _modified_ns(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


def _remove(path: Path) -> None:
    with suppress(OSError):
        path.unlink()
