"""Chooses the size of a book from the payments that its channel is to carry."""

from __future__ import annotations

from dataclasses import dataclass

from frost.locks import LOCK_SIZE
from lightning.book import DEFAULT_BITS, MAX_BITS
from lightning.log.capacity import LOW_BOOK_LOCKS

__all__ = ["LEAST_DAYS", "BookSize", "dealing_s", "file_bytes", "megabytes", "payments_in", "size_for"]

LEAST_DAYS = 90

_PAYMENT_LOCKS = 2
_DEALT_A_SECOND = 1_200
_MOST_LOCKS_A_DAY = 310_000
"""Payments in a busy channel share commitments, of which about 3.6 fit into a second."""


@dataclass(frozen=True, slots=True)
class BookSize:
    """A book of `bits` is dealt unless one at least as large is ready. Without `bits`, it is of the usual size.

    With `takes_reserved`, a book of exactly that size serves even if it is kept for another peer.
    """

    bits: int | None = None
    payments_a_day: int = 0
    takes_reserved: bool = True

    def under(self, cap: int) -> int:
        """Return the bits to deal. Only the usual size is lowered to the members' cap."""
        return self.bits or min(DEFAULT_BITS, cap)

    def life(self, bits: int) -> str:
        """Return for how long a book with these bits lasts."""
        if not self.payments_a_day:
            return f"about {payments_in(1 << bits):,} payments"
        days = _days(bits, self.payments_a_day)
        time = f"about {days:,} days" if days > 1 else "a day or so" if days else "less than a day"
        return f"{time} at {self.payments_a_day:,} payments a day"


def size_for(payments_a_day: int) -> BookSize:
    """Return the smallest size from the usual one up that lasts for `LEAST_DAYS`, or else the largest."""
    lasting = (bits for bits in range(DEFAULT_BITS, MAX_BITS) if _days(bits, payments_a_day) >= LEAST_DAYS)
    bits = next(lasting, MAX_BITS)
    return BookSize(bits, payments_a_day, takes_reserved=False)


def payments_in(locks: int) -> int:
    """Return about how many payments a channel with this many exit locks carries before it closes."""
    return max(0, locks - LOW_BOOK_LOCKS) // _PAYMENT_LOCKS


def dealing_s(bits: int, cores: int) -> int:
    """Return about how long dealing takes on idle cores."""
    return (1 << bits) // (_DEALT_A_SECOND * cores)


def file_bytes(bits: int) -> int:
    """Return the size of a book's file, without its head."""
    return 2 * LOCK_SIZE << bits


def megabytes(size: int) -> str:
    """Format a number of bytes, rounded up."""
    return f"{-(-size // 10**6):,} MB"


def _days(bits: int, payments_a_day: int) -> int:
    return ((1 << bits) - LOW_BOOK_LOCKS) // min(_PAYMENT_LOCKS * payments_a_day, _MOST_LOCKS_A_DAY)
