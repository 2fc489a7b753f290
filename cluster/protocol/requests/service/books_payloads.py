"""The request for a page of the books (`assent._client.books.groups`), and the parts in which that is sent."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.requests.service.wallet_payloads import Payload

BooksCursor = Annotated[bytes, Meta(max_length=128)]


class GetBooks(Payload, frozen=True, tag="get-books"):
    """A request for the page after `cursor`, which is empty at first, from the byte `offset` on.

    With `needs_store`, the answer waits until the client's state store has confirmed it.
    """

    cursor: BooksCursor
    needs_store: bool
    offset: Count = 0


class BooksPart(Payload, frozen=True, tag="books"):
    """A part of a page. `size` and the SHA-256 `digest` are those of the whole page.

    If it `is_unconfirmed` by the client's state store, its stopped payments may still be paid.
    """

    data: bytes
    size: Count
    digest: Bytes32
    is_unconfirmed: bool = False
