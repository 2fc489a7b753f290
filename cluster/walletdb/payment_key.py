"""What a payment is meant to do. Two commands with equal intentions make the same payment.

The wallet's database stores an intention as text: `KIND [TERM ...] [leaf:NAME]`. Only this module looks into that
text. A leaf's name is chosen by the user, so nothing may be searched for in it.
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
    """The kind of a payment. A bump keeps the intention of what it replaces; BUMP is for when that is unknown."""

    PAY = "pay"
    INVOICE = "invoice"
    BUMP = "bump"
    CANCEL = "cancel"
    CONSOLIDATE = "consolidate"


@dataclass(frozen=True, slots=True)
class PaymentKey:
    """A payment's purpose, and the recovery leaf by which it spends ("" for the ordinary way).

    `terms` are `SCRIPT:SATS` or `SCRIPT:all` for each payee, an invoice's payment hash, or the txid that is replaced.
    """

    purpose: Purpose
    terms: tuple[str, ...] = ()
    leaf: str = ""

    @classmethod
    def to_pay(cls, payments: Iterable[Payment], *, everything: bool = False, leaf: str = "") -> PaymentKey:
        """Describe a payment by who gets how much."""
        terms = (f"{paid.script.hex()}:{_ALL if everything else paid.amount_sats}" for paid in payments)
        return cls(Purpose.PAY, tuple(sorted(terms)), leaf)

    @classmethod
    def to_pay_invoice(cls, invoice: Invoice) -> PaymentKey:
        """Describe the payment of an invoice, whichever provider is asked."""
        return cls(Purpose.INVOICE, (invoice.payment_hash.hex(),))

    @classmethod
    def parse(cls, stored: str) -> PaymentKey:
        """Read the stored text; StateError for a kind that this release does not know."""
        head, _, leaf = stored.partition(_LEAF)
        kind, *terms = head.split(" ")
        try:
            return cls(Purpose(kind), tuple(terms), leaf)
        except ValueError:
            raise StateError(
                f"the wallet's database has a payment of unknown kind '{one_line(kind[:40])}'; "
                "use the release that wrote it"
            ) from None

    @property
    def sweeps(self) -> bool:
        """Whether its one payee gets all that the coins hold, less the fee."""
        return self.purpose is Purpose.PAY and [term.partition(":")[2] for term in self.terms] == [_ALL]

    def __str__(self) -> str:
        return " ".join((self.purpose.value, *self.terms)) + (_LEAF + self.leaf if self.leaf else "")
