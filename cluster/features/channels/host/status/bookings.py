"""Stores which payments' ends and paid invoices their clients have booked, so that the host may delete them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.paying.ledger import Ended, Stored
from cluster.features.channels.host.receiving.invoices import Invoices
from lightning.values import decode

BOOKED = "booked"


class Bookings:
    """Takes each client's word on its own results."""

    def __init__(self, wallet: WalletParts, invoices: Invoices) -> None:
        self._wallet, self._invoices = wallet, invoices
        self._shelf = wallet.shelves.add(BOOKED, bool)

    def confirm(self, payments: Sequence[bytes], invoices: Sequence[bytes], client: bytes) -> None:
        """Store that a client has booked these results. Ignore those that are open, unknown or another client's."""
        name_of = self._wallet.context.roster.name_of  # a client that takes new keys keeps its name
        keys = dict.fromkeys([*map(payment_key, payments), *map(invoice_key, invoices)])
        own = (key for key in keys if (owner := self.client_of(key)) and name_of(owner) == name_of(client))
        if new := [key for key in own if not self.has(key)]:
            self._shelf.put(True, *new, is_open=False)

    def has(self, key: bytes) -> bool:
        """Return True if the client has booked this result."""
        return bool(self._shelf.get(key))

    def client_of(self, key: bytes) -> bytes:
        """Return the client of a stored result, or empty bytes if either is unknown."""
        if key == invoice_key(subject := key[1:]):
            issued = self._invoices.find(subject)
            return issued.client if issued is not None and issued.preimage else b""
        payload = self._wallet.context.desk.records.ending(self._wallet.group.wallet_id, subject)
        return b"" if payload is None else _clients_in(payload).get(subject, b"")


def payment_key(request_id: bytes) -> bytes:
    """Return the key of a payment's end."""
    return b"p" + request_id


def invoice_key(payment_hash: bytes) -> bytes:
    """Return the key of a paid invoice."""
    return b"i" + payment_hash


@lru_cache(2)
def _clients_in(payload: bytes) -> dict[bytes, bytes]:
    item = decode(payload, Stored).item
    return dict(item.clients) if isinstance(item, Ended) else {}
