"""The file that answers a `GetBooks` with a cursor: the groups of rows that may have changed since that cursor."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.requests.wallet_payloads import Payload, Seconds, ShortText

BooksCursor = Annotated[bytes, Meta(max_length=128)]
Number = Annotated[int, Meta(ge=0, le=2**62)]


class GetBooks(Payload, frozen=True, tag="get-books"):
    """A request for the CSV of `assent export`, from the byte `offset` on. None leaves that end of the period open.

    A `cursor`, which is empty at first, asks for a `BooksPage` in place of the CSV.
    """

    from_s: Seconds | None
    until_s: Seconds | None
    with_unpaid: bool
    offset: Count = 0
    cursor: BooksCursor | None = None


class BooksPart(Payload, frozen=True, tag="books"):
    """A part of the CSV or of a page. `size` and the SHA-256 `digest` are those of the whole file.

    If a page `is_unconfirmed` by the client's state store, its stopped payments may still be paid.
    """

    data: bytes
    size: Count
    digest: Bytes32
    is_unconfirmed: bool = False


class Section(IntEnum):
    """The kinds of group. Rows of the same second are in this order."""

    PRUNED = 0
    BLOCK = 1
    UNCONFIRMED = 2
    REVERTED = 3
    CHANNELS = 4
    FORWARD = 5
    PENDING_FORWARDS = 6
    LIGHTNING = 7
    UNEXPLAINED = 8
    UNPAID = 9


class RowGroup(Payload, frozen=True):
    """Lines of CSV without balances. They replace the group with the same `section` and `number`.

    `at_ms` orders the groups of a section within one second, before their numbers do. Lines in a block have its
    `height` in place of their confirmations.
    """

    section: Section
    number: Number
    lines: str
    at_ms: Number = 0
    height: Number | None = None


class BooksPage(Payload, frozen=True):
    """Groups of rows with the CSV's `header`. With `is_first`, no earlier group counts.

    The groups so far make up one state of the wallet only if `has_more` is False. `height` and `synced_s` are those
    of the wallet's last sync.
    """

    cursor: BooksCursor
    is_first: bool
    has_more: bool
    header: ShortText = ""
    groups: tuple[RowGroup, ...] = ()
    height: Number = 0
    synced_s: Number = 0
