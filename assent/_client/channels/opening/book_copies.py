"""A client's copies of the books that it has uploaded. They are public, and a new host needs them."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from assent._client.channels.dealing.files import BookFile, check_disk, finish, unfinished_book
from cluster.errors import StateError
from cluster.io.presence import paths_in
from cluster.io.storage.datadir import DataDir
from lightning.log.state import State

__all__ = ["BookCopies"]


class BookCopies:
    """The files `books/WALLET/BOOK.book` in a client's data directory."""

    def __init__(self, datadir: DataDir, wallet_id: bytes) -> None:
        self.directory = datadir.books_dir / wallet_id.hex()[:16]

    def path(self, book_id: bytes) -> Path:
        """Return where the copy of a book is, if there is one."""
        return self.directory / f"{book_id.hex()}.book"

    def ids(self) -> list[bytes]:
        """Return the ids of the copies."""
        return [bytes.fromhex(path.stem) for path in paths_in(self.directory, "[0-9a-f]" * 64 + ".book")]

    def made_directory(self) -> Path:
        """Return the folder of the copies. Raise StateError if it cannot be made."""
        try:
            for directory in (self.directory.parent, self.directory):
                directory.mkdir(mode=0o700, exist_ok=True)
        except OSError as error:
            raise StateError(f"{self.directory}: {error.strerror}", code="write-failed") from None
        return self.directory

    def keep(self, book: BookFile) -> None:
        """Store a copy of a book, unless it is that copy. Raise StateError if that fails."""
        if book.path != self.path(book.header.id):
            check_disk(self.made_directory(), book.header.bits)
            with unfinished_book(self.directory, book.header.bits) as file:
                file.writelines(book.pieces())
                finish(file, self.path(book.header.id))

    def delete_used(self, state: State) -> None:
        """Delete the copies of the books whose channels have left a certified state."""
        in_use = {channel.proposal.book.id for channel in state.channels}
        for book_id in self.ids():
            if book_id in state.used_ids and book_id not in in_use:
                with suppress(OSError):
                    self.path(book_id).unlink()
