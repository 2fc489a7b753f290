"""Lists each client's paid unstored invoices in order, since the client does not know which hashes to ask about."""

from __future__ import annotations

from collections.abc import Callable
from hashlib import sha256

from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.protocol.clients.payments import MAX_BATCH

RECEIPTS = "receipts"


class Receipts:
    """Stores each receipt's cursor, which is its number and payment hash. The last is also under the client's key."""

    def __init__(self, shelves: Shelves) -> None:
        self._shelf = shelves.add_packed(RECEIPTS, bytes)
        self.stored_together = self._shelf.together

    def end(self, client: bytes) -> bytes:
        """Return the cursor of a client's last receipt, or empty bytes."""
        return self._shelf.get(client) or b""

    def add(self, client: bytes, payment_hash: bytes) -> None:
        """Append a receipt to a client's list."""
        number = _number(self.end(client)) + 1
        for key in (_key(client, number), client):
            self._shelf.put(number.to_bytes(8) + payment_hash, key, is_open=False)

    def page(self, client: bytes, cursor: bytes) -> tuple[list[bytes], bytes]:
        """Return the next payment hashes that are not deleted, and the cursor after them."""
        after, count = _number(cursor), _number(self.end(client))
        if after > count or self._shelf.get(_key(client, after)) not in (cursor, None):
            after = 0  # the cursor is from before this host was restored
        last = min(count, after + MAX_BATCH)
        found = {number: self._shelf.get(_key(client, number)) for number in range(after + 1, last + 1)}
        end = self.end(client) if last == count else found[last] or last.to_bytes(8)
        return [each[8:] for each in found.values() if each], end

    def needs(self, key: bytes, cursor: bytes, is_stored: Callable[[bytes], object]) -> bool:
        """Return True if a stored cursor ends a list, or its invoice `is_stored`."""
        return (len(key) == 32 and self.end(key) == cursor) or bool(is_stored(cursor[8:]))


def _number(cursor: bytes) -> int:
    return int.from_bytes(cursor[:8])


def _key(client: bytes, number: int) -> bytes:
    return b"n" + sha256(client + number.to_bytes(8)).digest()
