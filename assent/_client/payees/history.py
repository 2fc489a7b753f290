"""Looks up whom a wallet has paid, at a cost that does not grow with its history."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from assent._client.payment_state.database.paid_payees import index_queued_payments
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.payees.knowledge import EarlierPayment
from cluster.protocol.payees.recognising import RECENT_PAYMENTS

__all__ = ["PaidPayees"]

_NEWEST = "SELECT at_s, sats FROM paid_payee WHERE payee = ? AND counts = 1 AND number <> ?"

_TIMES = """
SELECT times - (SELECT count(*) FROM paid_payee WHERE payee = ?1 AND counts = 1 AND number = ?2)
FROM paid_times WHERE payee = ?1
"""

_LAST_NAMED = """
SELECT payee, name FROM paid_payee INDEXED BY paid_by_name WHERE looks = ?1 AND looks <> '' AND (counts, number) =
    (SELECT counts, number FROM paid_payee INDEXED BY paid_by_name WHERE looks = ?1 AND looks <> '' AND number <> ?2
        ORDER BY counts DESC, number DESC LIMIT 1)
"""

_ALIKE = """
SELECT payee, (SELECT name FROM paid_payee WHERE payee = l.payee AND number <> ?2 ORDER BY counts DESC, number DESC)
FROM paid_looks l WHERE looks = ?1
"""


@dataclass(frozen=True, slots=True)
class PaidPayees:
    """A wallet's `History`, without the payment that has the number `without`. Get one from `PaidPayees.of`."""

    book: WalletDb
    without: int

    @classmethod
    def of(cls, book: WalletDb, payment_id: bytes = b"") -> PaidPayees:
        """Index the new payments, and return the history apart from this one. Call this outside `reading`."""
        index_queued_payments(book)
        return cls(
            book, book.scalar("SELECT coalesce(max(number), 0) FROM payment_record WHERE id = ?", payment_id)
        )

    def payments_to(self, payee: bytes) -> Iterator[EarlierPayment]:
        """Yield the last payments to a payee that count, newest first."""
        query = f"{_NEWEST} ORDER BY number DESC LIMIT ?"
        for at_s, sats in self.book.rows(query, payee, self.without, RECENT_PAYMENTS):
            yield EarlierPayment(at_s, sats, self.book.scalar(_TIMES, payee, self.without))

    def named(self, looks: str) -> list[tuple[bytes, str]]:
        """Return the payees with this name in the last payment that has it. One that counts comes first."""
        return self.book.rows(_LAST_NAMED, looks, self.without)

    def alike(self, looks: Sequence[str]) -> Iterator[tuple[bytes, str]]:
        """Yield each paid address with one of these `address_looks`, and what it was last called."""
        rows = (row for part in looks for row in self.book.rows(_ALIKE, part, self.without))
        return ((payee, name) for payee, name in rows if name is not None)

    def was_paid(self, payee: bytes) -> bool:
        """Return True if any payment to a payee is known, also one that only causes warnings."""
        return bool(self.book.rows("SELECT 1 FROM paid_payee WHERE payee = ? LIMIT 1", payee))

    def last_to_wallet(self, name: str, sats: int) -> list[bytes]:
        """Return the script, if any, of the owner's last payment of this amount to `wallet:NAME`, sent or not."""
        query = "SELECT payee FROM paid_wallet WHERE name = ? AND sats = ?"
        return [payee for (payee,) in self.book.rows(query, name, sats)]
