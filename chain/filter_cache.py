"""Keeps fetched block filters in memory, so that a second search of the same blocks downloads nothing."""

from __future__ import annotations

from collections.abc import Callable

_MOST_BYTES = 64 * 1024 * 1024
"""The cache's size limit: about 2,800 mainnet filters, well above the 1,000 blocks that a wallet rescans at a time."""


class FilterCache:
    """An in-memory cache of recently fetched BIP 158 block filters.

    Entries are keyed by block hash rather than by height, so a reorg cannot return an outdated filter.
    """

    def __init__(self) -> None:
        self._filters: dict[bytes, bytes] = {}
        self._size, self._tip = 0, b""

    def get(
        self, heights: range, key_at: Callable[[int], bytes], fetch: Callable[[range], list[bytes]]
    ) -> list[bytes]:
        """Return the filters of the blocks at `heights`, calling `fetch` for those that are not cached."""
        keys = [key_at(height) for height in heights]
        filters = [self._filters.get(key) for key in keys]
        at = 0
        while at < len(keys):
            end = next((later for later in range(at, len(keys)) if filters[later] is not None), len(keys))
            if end > at:
                fetched = fetch(heights[at:end])
                filters[at:end] = fetched
                for key, data in zip(keys[at:end], fetched, strict=True):
                    self._store(key, data)
            at = end + 1
        return [data for data in filters if data is not None]

    def expire(self, tip_hash: bytes) -> None:
        """Empty the cache if the chain tip has changed since the last call. Filters are reused only within a sync."""
        if tip_hash != self._tip:
            self._filters, self._size, self._tip = {}, 0, tip_hash

    def _store(self, key: bytes, data: bytes) -> None:
        self._filters[key] = data
        self._size += len(data)
        while self._size > _MOST_BYTES:
            self._size -= len(self._filters.pop(next(iter(self._filters))))
