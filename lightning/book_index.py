"""Verifies a book piece by piece, and reads it without holding it in memory.

The locks are taken in blocks of 256, and the **index** is the Merkle root of each block. The index is checked against
the root that the dealer signed, and each block against the index whenever it is read. Memory holds only the tree
above the blocks, a 500th of the file.
"""

from __future__ import annotations

from collections.abc import Callable

from frost.locks import LOCK_SIZE
from lightning.book import (
    BOOK_TAG,
    BookHeader,
    Lock,
    ProvenLock,
    Purpose,
    leaf_position,
)
from lightning.dealing import (
    BLOCK_BYTES,
    BLOCK_LOCKS,
    MAGIC,
    MAX_HEAD_SIZE,
    Book,
    lock_levels,
    merkle_branch,
    merkle_levels,
    read_header,
)
from lightning.values import Refusal

_AGAIN = "upload it again, or deal a new book"

Levels = list[bytes]


def locks_size(header: BookHeader) -> int:
    """Return the number of bytes of a book's locks."""
    return 2 * LOCK_SIZE << header.bits


def dealt_size(head: bytes, header: BookHeader) -> int:
    """Return the size of the file that starts with `head`, without the index that a host appends."""
    return _first_lock(head) + locks_size(header)


def _first_lock(head: bytes) -> int:
    start = len(MAGIC) + 2
    return start + int.from_bytes(head[len(MAGIC) : start])


def _block_levels(key: bytes, header: BookHeader, block: int, data: bytes) -> Levels:
    return lock_levels(key, header.id, header.bits, block * BLOCK_LOCKS, data[:BLOCK_BYTES])


class Indexer:
    """Takes the file of a book in pieces of any size, and computes its index."""

    def __init__(self, header: BookHeader, network: str, key: bytes) -> None:
        self.header, self._network, self._key = header, network, key
        self.size = 0
        """The number of bytes taken so far."""
        self._full_size: int | None = None
        self._rest = b""
        self._roots = bytearray()

    def add(self, piece: bytes) -> bytes | None:
        """Take the next piece, and return the index if it was the last. Raise Refusal if the book is not valid."""
        self.size += len(piece)
        self._rest += piece
        if self._full_size is None:
            if self.size < MAX_HEAD_SIZE:
                return None
            if read_header(self._rest, self._network, self._key) != self.header:
                raise Refusal(BOOK_TAG, "the file is not the book that was announced", f"{_AGAIN}")
            start = _first_lock(self._rest)
            self._full_size, self._rest = start + locks_size(self.header), self._rest[start:]
        if self.size > self._full_size:
            raise Refusal(BOOK_TAG, f"the book has more than its {self._full_size:,} bytes", f"{_AGAIN}")
        while len(self._rest) >= BLOCK_BYTES:
            self._roots += _block_levels(self._key, self.header, len(self._roots) // 32, self._rest)[-1]
            self._rest = self._rest[BLOCK_BYTES:]
        if self.size < self._full_size:
            return None
        if merkle_levels(index := bytes(self._roots))[-1] != self.header.root:
            advice = "copy it again from the dealer, or deal a new book"
            raise Refusal(BOOK_TAG, "the book's locks are not those that its dealer signed", f"{advice}")
        return index


class IndexedBook(Book):
    """A book whose file is followed by its index. `read_at(offset, size)` returns bytes of that, or fewer."""

    __slots__ = ("_cached", "_key", "_read_at", "_start", "_upper", "is_damaged", "size")

    def __init__(self, read_at: Callable[[int, int], bytes], network: str, key: bytes) -> None:
        """Verify the header and the index. Raise Refusal if either is not valid."""
        head = read_at(0, MAX_HEAD_SIZE)
        self.header = read_header(head, network, key)
        self._read_at, self._key, self._start = read_at, key, _first_lock(head)
        self.size = self._start + locks_size(self.header)
        """The size of the book's own file."""
        self.is_damaged = False
        self._cached: dict[Purpose, tuple[int, bytes, Levels]] = {}
        index_size = 32 * locks_size(self.header) // BLOCK_BYTES
        index = read_at(self.size, index_size)
        self._upper = merkle_levels(index)
        if len(index) != index_size or self._upper[-1] != self.header.root:
            raise self._damaged()

    def lock(self, purpose: Purpose, number: int) -> Lock:
        """Return a lock. Raise Refusal if the book has none with this number, or its block is damaged."""
        return self.proven(purpose, number).lock

    def proven(self, purpose: Purpose, number: int) -> ProvenLock:
        """Return a lock with its Merkle branch. Raise Refusal as `lock` does."""
        block, place = divmod(leaf_position(self.header.bits, purpose, number), BLOCK_LOCKS)
        if purpose not in self._cached or self._cached[purpose][0] != block:
            self._cached[purpose] = block, *self._read_block(block)
        _, data, levels = self._cached[purpose]
        lock = Lock(number, data[place * LOCK_SIZE : (place + 1) * LOCK_SIZE])
        return ProvenLock(lock, merkle_branch(levels, place) + merkle_branch(self._upper, block))

    def _read_block(self, block: int) -> tuple[bytes, Levels]:
        data = self._read_at(self._start + block * BLOCK_BYTES, BLOCK_BYTES)
        levels = _block_levels(self._key, self.header, block, data)
        if levels[-1] != self._upper[0][32 * block : 32 * (block + 1)]:
            raise self._damaged()
        return data, levels

    def _damaged(self) -> Refusal:
        self.is_damaged = True
        return Refusal(
            BOOK_TAG, f"the host's file of book {self.header.id.hex()[:16]} is damaged", f"{_AGAIN}"
        )
