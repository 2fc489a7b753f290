"""The interface through which an in-memory spending ledger looks up the old spends that it has not loaded."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from policy.budget.bookings import Booking
from taproot import OutPoint


class Older(Protocol):
    """Looks up old signed spends that the in-memory spending ledger has not loaded, newest first.

    Results may include spends that are in memory too. Missing a spend can only make the policy stricter.
    """

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        """Return the ledger entries of old spends that use `outpoint`."""

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        """Return the ledger entries of old spends that pay `script_pubkey`."""


class _NothingOlder:
    """A lookup of old spends that finds none, for a ledger that is entirely in memory."""

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return ()

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return ()


NOTHING_OLDER: Older = _NothingOlder()
"""The default lookup of old spends. It finds none, which suits a ledger that is entirely in memory."""
