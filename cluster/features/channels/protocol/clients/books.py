"""Which unused book a new channel takes. The client and the host choose by the same rules."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, NamedTuple

from msgspec import Meta

from cluster.features.channels.protocol.reports import BookBits
from lightning.book import DEFAULT_BITS, MAX_SMALL_BITS, BookHeader
from lightning.values import Bytes32, Bytes33, Value

Reserved = Mapping[bytes, bytes | None]
"""The peer of each `ReserveBook`, by the book's id."""


class CheckSpace(Value, frozen=True, tag="check-space"):
    """Is refused unless the host could store `count` more books of this size."""

    bits: BookBits
    count: Annotated[int, Meta(ge=1, le=255)]


class ReserveBook(Value, frozen=True, tag="reserve-book"):
    """Keeps a book, in place of any other, for the next channel with `peer`, or else for anyone's next offer."""

    book: Bytes32
    peer: Bytes33 | None


class Taker(NamedTuple):
    """A channel that needs a book. `peer` is None if it may be anyone."""

    peer: bytes | None
    we_fund: bool

    def in_order(self, books: Iterable[BookHeader], reserved: Reserved) -> list[BookHeader]:
        """Return its own book first, and those of others last. Among equals, one above the usual size comes later."""
        return sorted(books, key=lambda book: (self._rank(book, reserved), max(book.bits, DEFAULT_BITS)))

    def may_take(self, book: BookHeader, reserved: Reserved) -> bool:
        """Return False for a book that took long to deal, and was not meant for this channel."""
        if book.id in reserved:
            return self._rank(book, reserved) < 0 or book.bits <= DEFAULT_BITS
        return self.we_fund or book.bits <= MAX_SMALL_BITS

    def _rank(self, book: BookHeader, reserved: Reserved) -> int:
        if book.id not in reserved:
            return 0
        if reserved[book.id] == self.peer:
            return -2
        return -1 if reserved[book.id] is None and not self.we_fund else 1
