"""Bookings that a book leaves out, and how it finds one of them again."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from policy.budget.bookings import Booking
from taproot import OutPoint


class Older(Protocol):
    """Finds old bookings, the newest first; among them may be some that the book holds.

    One that is not found makes a judgement stricter, never milder.
    """

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        """Those that spend a coin."""

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        """Those that pay a script."""


class _NothingOlder:
    """For a book that leaves nothing out."""

    def using(self, outpoint: OutPoint) -> Iterable[Booking]:
        return ()

    def paying(self, script_pubkey: bytes) -> Iterable[Booking]:
        return ()


NOTHING_OLDER: Older = _NothingOlder()
"""Everything that was ever booked is in the book."""
