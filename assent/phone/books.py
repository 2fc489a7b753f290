"""Hands the CSV export to other devices, in parts that fit into a message."""

from __future__ import annotations

import hashlib
from contextlib import closing
from dataclasses import dataclass, field

from assent._client.books.export import Period, csv_lines
from assent._client.state import SyncedWallet
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.requests.wallet_payloads import BooksPart, GetBooks

__all__ = ["BooksParts"]

PART_BYTES = MAX_RELAYED_BYTES // 2


@dataclass(slots=True)
class BooksParts:
    """Keeps the file that each device is fetching, so that all its parts come from one state of the wallet."""

    _files: dict[str, tuple[object, bytes]] = field(default_factory=dict)

    def part(self, wallet: SyncedWallet, device: str, wish: GetBooks) -> BooksPart:
        """Return a part of the books as of the last sync. Raise ChainError if they are unknown or incomplete."""
        wanted = wallet.ledger.wallet_id, wish.from_s, wish.until_s, wish.with_unpaid
        kept, file = self._files.pop(device, (None, b""))
        if not wish.offset or kept != wanted:
            period = Period(wish.from_s, wish.until_s)
            with closing(csv_lines(wallet, period, with_unpaid=wish.with_unpaid)) as lines:
                file = "".join(lines).encode()
        end = wish.offset + PART_BYTES
        if end < len(file):
            self._files[device] = wanted, file
        return BooksPart(file[wish.offset : end], len(file), hashlib.sha256(file).digest())
