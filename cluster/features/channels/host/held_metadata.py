"""Holds the metadata of unpaid unstored invoices in memory, for payers that do not send it back.

Nothing is evicted before it expires, so no flood of requests voids an invoice that a buyer holds.
"""

from __future__ import annotations

import struct
from collections import Counter
from collections.abc import Iterator

MAX_BYTES = 16 * 2**20
"""The bound for all wallets and clients of a host."""

PAGE_BYTES = 2**16
CLIENT_SHARE = 0.75

_PAGE_OVERHEAD_BYTES = 512
"""What Python needs for a page besides its contents, rounded up."""

_TAG_BYTES, _HASH_BYTES = 4, 6
_ROW = struct.Struct(f">{_TAG_BYTES}s{_HASH_BYTES}sHH")
"""The starts of a payment secret and of its payment hash, and the offset and length of the metadata."""


class _Page:
    """One client's entries. Rows fill it from the start, and metadata from the end.

    In a `dict`, the objects around each entry would take more memory than the entry.
    """

    __slots__ = ("_data", "_rows_end", "_values_start", "client", "expires_s")

    def __init__(self, client: bytes) -> None:
        self.client = client
        self.expires_s = 0
        self._data = bytearray(PAGE_BYTES - _PAGE_OVERHEAD_BYTES)
        self._rows_end, self._values_start = 0, len(self._data)

    def has_room(self, metadata: bytes) -> bool:
        return self._rows_end + _ROW.size + len(metadata) <= self._values_start

    def add(self, secret: bytes, payment_hash: bytes, metadata: bytes, expires_s: int) -> None:
        start = self._values_start - len(metadata)
        self._data[start : self._values_start] = metadata
        _ROW.pack_into(self._data, self._rows_end, secret, payment_hash, start, len(metadata))
        self._rows_end += _ROW.size
        self._values_start = start
        self.expires_s = max(self.expires_s, expires_s)

    def find(self, prefix: bytes, column: int) -> Iterator[bytes]:
        """Yield the metadata of the rows that have `prefix` at the offset `column`."""
        at = -1
        while (at := self._data.find(prefix, at + 1, self._rows_end)) >= 0:
            if at % _ROW.size == column:
                *_, start, length = _ROW.unpack_from(self._data, at - column)
                yield bytes(self._data[start : start + length])


class HeldMetadata:
    """Finds metadata by the start of its invoice's payment secret, which is a MAC that no client can choose."""

    def __init__(self, most_bytes: int = MAX_BYTES) -> None:
        self._most_pages = most_bytes // PAGE_BYTES
        self._pages: list[_Page] = []
        self._newest: dict[bytes, _Page] = {}
        self._counts = Counter[bytes]()

    def hold(
        self, client: bytes, secret: bytes, payment_hash: bytes, metadata: bytes, expires_s: int
    ) -> bool:
        """Hold metadata until this Unix time, or return False if the client's share or the whole is full."""
        page = self._newest.get(client)
        if page is None or not page.has_room(metadata):
            if (
                len(self._pages) >= self._most_pages
                or self._counts[client] >= CLIENT_SHARE * self._most_pages
            ):
                return False
            page = self._newest[client] = _Page(client)
            self._pages.append(page)
            self._counts[client] += 1
        page.add(secret, payment_hash, metadata, expires_s)
        return True

    def candidates(self, secret: bytes) -> Iterator[bytes]:
        """Yield the metadata that may belong to a payment secret. The caller must check the MAC."""
        for page in self._pages if len(secret) >= _TAG_BYTES else ():
            yield from page.find(secret[:_TAG_BYTES], 0)

    def is_anothers(self, payment_hash: bytes, client: bytes) -> bool:
        """Return True if an invoice with this hash is held for another client."""
        if self._counts.keys() <= {client}:
            return False
        others = (page for page in self._pages if page.client != client)
        return any(any(page.find(payment_hash[:_HASH_BYTES], _TAG_BYTES)) for page in others)

    def drop_expired(self, now_s: int) -> None:
        """Free the pages whose invoices have all expired."""
        if any(page.expires_s < now_s for page in self._pages):
            self._pages = [page for page in self._pages if page.expires_s >= now_s]
            self._newest = {page.client: page for page in self._pages}
            self._counts = Counter(page.client for page in self._pages)
