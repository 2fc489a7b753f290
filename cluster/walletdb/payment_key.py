"""Identifies a payment by its payees and amounts, so that rerunning a command resumes it instead of paying
twice.

This identifier, the payment key, is stored as the text `KIND [TERM ...] [leaf:NAME]`. Always read it with
`PaymentKey.parse`. A substring search is unsafe, because NAME is a recovery leaf's name, which the user chose.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from cluster.errors import StateError, one_line
from taproot import Invoice, Payment

__all__ = ["PaymentKey", "Purpose"]

_LEAF, _ALL = " leaf:", "all"


class Purpose(StrEnum):
    """Why a payment is made. A fee bump keeps the original payment's purpose, and is BUMP only if that is unknown."""

    PAY = "pay"
    INVOICE = "invoice"
    BUMP = "bump"
    CANCEL = "cancel"
    CONSOLIDATE = "consolidate"


@dataclass(frozen=True, slots=True)
class PaymentKey:
    """A lookup key (not a cryptographic one) that is the same for every attempt at the same payment.

    `terms` says what is paid: `SCRIPT:SATS` or `SCRIPT:all` per payee, an invoice's hash, or a replaced txid.
    """

    purpose: Purpose
    terms: tuple[str, ...] = ()
    leaf: str = ""

    @classmethod
    def to_pay(cls, payments: Iterable[Payment], *, everything: bool = False, leaf: str = "") -> PaymentKey:
        """Return the identifier of an on-chain payment, made of its output scripts and amounts."""
        terms = (f"{paid.script.hex()}:{_ALL if everything else paid.amount_sats}" for paid in payments)
        return cls(Purpose.PAY, tuple(sorted(terms)), leaf)

    @classmethod
    def to_pay_invoice(cls, invoice: Invoice) -> PaymentKey:
        """Return the key that identifies all attempts to pay a Lightning invoice, whichever swap provider they use."""
        return cls(Purpose.INVOICE, (invoice.payment_hash.hex(),))

    @classmethod
    def parse(cls, stored: str) -> PaymentKey:
        """Parse a payment key's text from the database. Raise StateError if a newer release wrote an unknown kind."""
        head, _, leaf = stored.partition(_LEAF)
        kind, *terms = head.split(" ")
        try:
            return cls(Purpose(kind), tuple(terms), leaf)
        except ValueError:
            raise StateError(
                f"the wallet's database has a payment of unknown kind '{one_line(kind[:40])}'; "
                "use the release that wrote it",
                code="newer-version",
            ) from None

    @property
    def sweeps(self) -> bool:
        """True if a single payee receives the whole value of the inputs, less the fee."""
        return self.purpose is Purpose.PAY and [term.partition(":")[2] for term in self.terms] == [_ALL]

    def __str__(self) -> str:
        return " ".join((self.purpose.value, *self.terms)) + (_LEAF + self.leaf if self.leaf else "")
