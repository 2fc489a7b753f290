"""Hands the pages of the books to dashboards, in parts that fit into a message."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field

from assent._client.books.pages import BooksPages
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.requests.service.books_payloads import BooksPart, GetBooks

__all__ = ["BooksParts"]

PART_BYTES = MAX_RELAYED_BYTES // 2


@dataclass(slots=True)
class BooksParts:
    """Keeps the page that each device is fetching, so that all its parts come from one state of the wallet."""

    _files: dict[str, tuple[object, bytes, bytes]] = field(default_factory=dict)
    _pages: BooksPages = field(default_factory=BooksPages)

    def part(self, wallet: SyncedWallet, device: str, wish: GetBooks) -> BooksPart:
        """Return a part of the books as of the last sync. Raise ChainError if they are unknown or incomplete."""
        wanted = wallet.ledger.wallet_id, wish.cursor
        kept, file, digest = self._files.pop(device, (None, b"", b""))
        if not wish.offset or kept != wanted:
            file = encode(self._pages.after(wallet, wish.cursor))
            digest = hashlib.sha256(file).digest()
        end = wish.offset + PART_BYTES
        if end < len(file):
            self._files[device] = wanted, file, digest
        return BooksPart(file[wish.offset : end], len(file), digest)
