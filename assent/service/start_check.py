"""Tells the service's other threads whether its wallets are still looking for missed payments after the start."""

from __future__ import annotations

import time
from collections.abc import Iterable

__all__ = ["StartCheck"]

_LONGEST_S = 15.0
"""Addresses and channels need no chain backend, so they wait no longer than this for a slow one."""


class StartCheck:
    """Runs until every wallet has looked once, since what one of them finds holds them all."""

    def __init__(self) -> None:
        self._ends_at = time.monotonic() + _LONGEST_S
        self._waiting: set[bytes] | None = None

    def expect(self, wallet_ids: Iterable[bytes]) -> None:
        """Name the wallets, before their threads start. Only the first call counts."""
        if self._waiting is None:
            self._waiting = set(wallet_ids)

    def note_done(self, wallet_id: bytes) -> None:
        """Note that a wallet has looked, or will not."""
        if self._waiting is not None:
            self._waiting.discard(wallet_id)

    def is_running(self) -> bool:
        """Return True while new addresses and the queue of payments through channels must wait."""
        return (self._waiting is None or bool(self._waiting)) and time.monotonic() < self._ends_at
