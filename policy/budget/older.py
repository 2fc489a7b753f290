"""The interface through which a book looks up the old bookings that it omits."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from policy.budget.bookings import Booking
from taproot import OutPoint


class Older(Protocol):
    """A lookup of old bookings, newest first. Results may include bookings that the book already has.

    A missed booking can only make a judgement stricter.
    """

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        """Return the old bookings that spend `outpoint`."""

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        """Return the old bookings that pay `script_pubkey`."""


class _NothingOlder:
    """The lookup for a book that omits nothing."""

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return ()

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return ()


NOTHING_OLDER: Older = _NothingOlder()
"""The default lookup, for a book that has every booking."""
