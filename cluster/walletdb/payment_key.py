"""Payment keys: identifiers made of a payment's payees and amounts, by which a repeated command finds its payment.

The wallet database stores a key as the text `KIND [TERM ...] [leaf:NAME]`, which only this module parses. The
user chooses the leaf name, so never search the text for a substring.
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
    """The kind of a payment. A fee bump has the kind of the payment that it replaces, or BUMP if that is unknown."""

    PAY = "pay"
    INVOICE = "invoice"
    BUMP = "bump"
    CANCEL = "cancel"
    CONSOLIDATE = "consolidate"


@dataclass(frozen=True, slots=True)
class PaymentKey:
    """An identifier that is equal for repeats of a payment: its kind, payees and amounts, and recovery leaf, if any.

    `terms` holds `SCRIPT:SATS` or `SCRIPT:all` for each payee, an invoice's payment hash, or the replaced txid.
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
        """Return the identifier of a Lightning invoice payment. It is the same for every swap provider."""
        return cls(Purpose.INVOICE, (invoice.payment_hash.hex(),))

    @classmethod
    def parse(cls, stored: str) -> PaymentKey:
        """Parse a stored key. Raise StateError if this release does not know its kind."""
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
