"""Lists each client's paid unstored invoices in order, since the client does not know which hashes to ask about."""

from __future__ import annotations

from hashlib import sha256

from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.protocol.payments import MAX_BATCH


class Receipts:
    """Stores each payment hash under its client and the cursor before it. The first cursor is empty.

    A cursor is a hash of the whole list so far, so one from before a restore never skips another list's entries.
    """

    def __init__(self, shelves: Shelves) -> None:
        self._shelf = shelves.add_packed("receipts", bytes)
        self.stored_together = self._shelf.together

    def end(self, client: bytes) -> bytes:
        """Return the cursor after a client's last receipt."""
        return self._shelf.get(client) or b""

    def add(self, client: bytes, payment_hash: bytes) -> None:
        """Append a receipt to a client's list."""
        cursor = self.end(client)
        self._shelf.put(payment_hash, _joined(client, cursor), is_open=False)
        self._shelf.put(_joined(cursor, payment_hash), client, is_open=False)

    def page(self, client: bytes, cursor: bytes) -> tuple[list[bytes], bytes]:
        """Return the next payment hashes and the cursor after them. An unknown cursor starts the list again."""
        if cursor != self.end(client) and self._shelf.get(_joined(client, cursor)) is None:
            cursor = b""
        hashes = list[bytes]()
        while len(hashes) < MAX_BATCH and (payment_hash := self._shelf.get(_joined(client, cursor))):
            hashes.append(payment_hash)
            cursor = _joined(cursor, payment_hash)
        return hashes, cursor


def _joined(first: bytes, second: bytes) -> bytes:
    return sha256(first + second).digest()
