"""Lets any number of requests share one computation."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable

__all__ = ["Shared"]


class Shared[Result]:
    """Runs one computation at a time for each key, and reuses its result or error for `reuse_s` seconds."""

    def __init__(self, reuse_s: float = 0) -> None:
        self._reuse_s = reuse_s
        self._running: dict[Hashable, asyncio.Future[Result]] = {}

    async def get(self, key: Hashable, compute: Callable[[], Awaitable[Result]]) -> Result:
        """Return the result for `key`, and call `compute` unless another caller has."""
        if key not in self._running:
            self._running[key] = asyncio.ensure_future(self._compute(key, compute))
        return await asyncio.shield(self._running[key])

    async def _compute(self, key: Hashable, compute: Callable[[], Awaitable[Result]]) -> Result:
        try:
            return await compute()
        finally:
            # A done callback would run too late. Until then callers would get the finished task, which returns
            # without yielding, so one that calls in a loop would block the event loop.
            if self._reuse_s:
                asyncio.get_running_loop().call_later(self._reuse_s, self._running.pop, key)
            else:
                del self._running[key]
