"""The `payment_metadata` of an unstored invoice, by which its payer brings back all that host and client need."""

from __future__ import annotations

import struct
from hashlib import sha256
from typing import NamedTuple

from frost.locks import LOCK_SIZE
from lightning.preimages import InvoiceLock

LIFE_S = 600
MAC_BYTES = 16

ADDRESS_ROUTE = "address:"
"""The start of the route of a Lightning address, whose payers choose the amount."""

MAX_ROUTE_BYTES = 43
"""With the other fields this makes 200 bytes, which lnd and LDK carry."""

MAX_COMMENT_CHARS = 100
"""A tip's comment follows the route, after a space. At four bytes each, these still fit an invoice and an onion."""

_HEAD = struct.Struct(f">{MAC_BYTES}s{LOCK_SIZE}sQI")


class Metadata(NamedTuple):
    """The terms of one invoice. `mac` is the client's, over the other fields and the wallet."""

    lock: InvoiceLock
    expires_s: int
    route: bytes
    mac: bytes = b""
    comment: bytes = b""

    @property
    def note(self) -> str:
        """The receipt's note in the books: its route, and then what the payer wrote."""
        return self._tail.decode(errors="ignore")

    @property
    def _tail(self) -> bytes:
        return self.route + b" " + self.comment if self.comment else self.route

    def packed(self) -> bytes:
        """Return the field's bytes. They leave out the payment hash, which the HTLC has."""
        return _HEAD.pack(self.mac, self.lock.lock, self.lock.msat, self.expires_s) + self._tail


def route_field(route: str) -> bytes:
    """Return a route's name as the metadata has it. A long one is cut, and ends with a part of its hash."""
    name = route.encode()
    ending = f"~{sha256(name).hexdigest()[:8]}".encode()
    return name if len(name) <= MAX_ROUTE_BYTES else name[: MAX_ROUTE_BYTES - len(ending)] + ending


def read_metadata(payment_hash: bytes, data: bytes) -> Metadata | None:
    """Parse the field without authenticating it. Return None if it is malformed."""
    route, space, comment = data[_HEAD.size :].partition(b" ")
    if not 0 < len(route) <= MAX_ROUTE_BYTES or not len(space) <= len(comment) <= 4 * MAX_COMMENT_CHARS:
        return None
    mac, lock, msat, expires_s = _HEAD.unpack_from(data)
    terms = Metadata(InvoiceLock(payment_hash, msat, lock), expires_s, route, mac, comment)
    return terms if expires_s >= LIFE_S else None
