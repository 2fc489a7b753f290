"""Verifies a book piece by piece, and reads it without holding it in memory.

The locks are taken in blocks of 256, and the **index** is the Merkle root of each block. The index is checked against
the root that the dealer signed, and each block against the index whenever it is read. So no step takes more than a few
milliseconds, whatever the size of the book.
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
    leaf_hash,
    leaf_position,
    lock_label,
    node_hash,
)
from lightning.dealing import MAGIC, MAX_HEAD_SIZE, Book, read_header
from lightning.values import Refusal

_BLOCK_LOCKS = 256
_BLOCK_BYTES = _BLOCK_LOCKS * LOCK_SIZE
_AGAIN = "upload it again, or deal a new book"

Levels = list[list[bytes]]


def locks_size(header: BookHeader) -> int:
    """Return the number of bytes of a book's locks."""
    return 2 * LOCK_SIZE << header.bits


def without_index(data: bytes, header: BookHeader) -> bytes:
    """Return a book as it was dealt, from a file that may have a host's index at its end."""
    return data[: _first_lock(data) + locks_size(header)]


def _first_lock(head: bytes) -> int:
    start = len(MAGIC) + 2
    return start + int.from_bytes(head[len(MAGIC) : start])


def _levels(leaves: list[bytes]) -> Levels:
    levels = [leaves]
    while len(below := levels[-1]) > 1:
        levels.append([node_hash(below[left] + below[left + 1]) for left in range(0, len(below), 2)])
    return levels


def _branch(levels: Levels, position: int) -> tuple[bytes, ...]:
    return tuple(level[position >> height ^ 1] for height, level in enumerate(levels[:-1]))


def _block_levels(key: bytes, header: BookHeader, block: int, data: bytes) -> Levels:
    purpose, first = divmod(block * _BLOCK_LOCKS, 1 << header.bits)
    labels = (lock_label(key, Purpose(purpose), header.id, first + place) for place in range(_BLOCK_LOCKS))
    locks = (data[start : start + LOCK_SIZE] for start in range(0, _BLOCK_BYTES, LOCK_SIZE))
    return _levels(list(map(leaf_hash, labels, locks)))


class Indexer:
    """Takes the file of a book in pieces of any size, and computes its index."""

    def __init__(self, header: BookHeader, network: str, key: bytes) -> None:
        self.header, self._network, self._key = header, network, key
        self.size = 0
        """The number of bytes taken so far."""
        self._full_size: int | None = None
        self._rest = b""
        self._roots: list[bytes] = []

    def add(self, piece: bytes) -> bytes | None:
        """Take the next piece, and return the index if it was the last. Raise Refusal if the book is not valid."""
        self.size += len(piece)
        self._rest += piece
        if self._full_size is None:
            if self.size < MAX_HEAD_SIZE:
                return None
            if read_header(self._rest, self._network, self._key) != self.header:
                raise Refusal(BOOK_TAG, f"the file is not the book that was announced; {_AGAIN}")
            start = _first_lock(self._rest)
            self._full_size, self._rest = start + locks_size(self.header), self._rest[start:]
        if self.size > self._full_size:
            raise Refusal(BOOK_TAG, f"the book has more than its {self._full_size:,} bytes; {_AGAIN}")
        while len(self._rest) >= _BLOCK_BYTES:
            self._roots += _block_levels(self._key, self.header, len(self._roots), self._rest)[-1]
            self._rest = self._rest[_BLOCK_BYTES:]
        if self.size < self._full_size:
            return None
        if _levels(self._roots)[-1] != [self.header.root]:
            raise Refusal(BOOK_TAG, f"the book's locks are not those that its dealer signed; {_AGAIN}")
        return b"".join(self._roots)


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
        index_size = 32 * locks_size(self.header) // _BLOCK_BYTES
        index = read_at(self.size, index_size)
        self._upper = _levels([index[start : start + 32] for start in range(0, index_size, 32)])
        if self._upper[-1] != [self.header.root]:
            raise self._damaged()

    def lock(self, purpose: Purpose, number: int) -> Lock:
        """Return a lock. Raise Refusal if the book has none with this number, or its block is damaged."""
        return self.proven(purpose, number).lock

    def proven(self, purpose: Purpose, number: int) -> ProvenLock:
        """Return a lock with its Merkle branch. Raise Refusal as `lock` does."""
        block, place = divmod(leaf_position(self.header.bits, purpose, number), _BLOCK_LOCKS)
        if purpose not in self._cached or self._cached[purpose][0] != block:
            self._cached[purpose] = block, *self._read_block(block)
        _, data, levels = self._cached[purpose]
        lock = Lock(number, data[place * LOCK_SIZE : (place + 1) * LOCK_SIZE])
        return ProvenLock(lock, _branch(levels, place) + _branch(self._upper, block))

    def _read_block(self, block: int) -> tuple[bytes, Levels]:
        data = self._read_at(self._start + block * _BLOCK_BYTES, _BLOCK_BYTES)
        levels = _block_levels(self._key, self.header, block, data)
        if levels[-1] != [self._upper[0][block]]:
            raise self._damaged()
        return data, levels

    def _damaged(self) -> Refusal:
        self.is_damaged = True
        return Refusal(BOOK_TAG, f"the host's file of book {self.header.id.hex()[:16]} is damaged; {_AGAIN}")
