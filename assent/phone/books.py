"""Hands the CSV export, or a page of its changes, to other devices, in parts that fit into a message."""

from __future__ import annotations

import hashlib
from contextlib import closing
from dataclasses import dataclass, field

from assent._client.books.export import Period, csv_lines
from assent._client.books.pages import BooksPages
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.requests.books_pages import BooksPart, GetBooks

__all__ = ["BooksParts"]

PART_BYTES = MAX_RELAYED_BYTES // 2


@dataclass(slots=True)
class BooksParts:
    """Keeps the file that each device is fetching, so that all its parts come from one state of the wallet."""

    _files: dict[tuple[str, bool], tuple[object, bytes, bytes]] = field(default_factory=dict)
    _pages: BooksPages = field(default_factory=BooksPages)

    def part(self, wallet: SyncedWallet, device: str, wish: GetBooks) -> BooksPart:
        """Return a part of the books as of the last sync. Raise ChainError if they are unknown or incomplete."""
        cursor = wish.cursor
        is_paged = cursor is not None
        wanted = wallet.ledger.wallet_id, wish.from_s, wish.until_s, wish.with_unpaid, cursor
        kept, file, digest = self._files.pop((device, is_paged), (None, b"", b""))
        if not wish.offset or kept != wanted:
            file = _export(wallet, wish) if cursor is None else encode(self._pages.after(wallet, cursor))
            digest = hashlib.sha256(file).digest()
        end = wish.offset + PART_BYTES
        if end < len(file):
            self._files[device, is_paged] = wanted, file, digest
        return BooksPart(file[wish.offset : end], len(file), digest)


def _export(wallet: SyncedWallet, wish: GetBooks) -> bytes:
    with closing(csv_lines(wallet, Period(wish.from_s, wish.until_s), with_unpaid=wish.with_unpaid)) as lines:
        return "".join(lines).encode()
