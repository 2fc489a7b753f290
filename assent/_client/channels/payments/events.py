"""The progress of a payment through channels."""

from __future__ import annotations

from typing import ClassVar

from assent._client.payments.wording import msats
from assent.events import Event, Level
from cluster.errors import one_line

__all__ = [
    "AddressChosen",
    "ChannelPaymentPlanned",
    "InvoiceAsked",
    "InvoiceFetched",
    "InvoiceIsOld",
    "SwapOffered",
]


class ChannelPaymentPlanned(Event, frozen=True):
    """An invoice is about to be paid through the channels of `wallet`. `fee_msat` is the host's estimate."""

    wallet: str
    payee: str
    description: str
    amount_msat: int
    fee_msat: int
    max_fee_msat: int

    def describe(self) -> str:
        """Return the payee, the amount and the fee."""
        words = f" for “{one_line(self.description)}”" if self.description else ""
        return (
            f"pay {msats(self.amount_msat)} to {self.payee}{words} through the channels of wallet {self.wallet}; "
            f"fee about {msats(self.fee_msat)}, at most {msats(self.max_fee_msat)}"
        )


class InvoiceAsked(Event, frozen=True):
    """An offer's issuer, or the server of a Lightning address or an LNURL, is being asked for an invoice."""

    source: str

    def describe(self) -> str:
        """Return who is asked."""
        return f"asking {one_line(self.source)} for an invoice"


class InvoiceIsOld(Event, frozen=True):
    """The invoice that the first device has just fetched has an old date."""

    level: ClassVar[Level] = Level.WARNING
    minutes: int

    def describe(self) -> str:
        """Return a warning that its receipt proves no new payment."""
        return (
            f"this invoice is {self.minutes:,} minutes old, so its receipt may be that of an earlier payment"
        )


class InvoiceFetched(Event, frozen=True):
    """A source has answered. The nodes can verify only `payee`, and `issuer` is an offer's free text."""

    source: str
    payee: str
    issuer: str

    def describe(self) -> str:
        """Return what is proven of the payee, and what is only claimed."""
        if self.source != self.payee:
            return (
                f"proven: {self.payee} signed the invoice; only claimed: that it pays {one_line(self.source)}"
            )
        who = f"its name “{one_line(self.issuer)}”" if self.issuer else "who that is"
        return f"proven: this offer's issuer signed the invoice; not proven: {who}, and what it is for"


class AddressChosen(Event, frozen=True):
    """Channels cannot pay a link's invoice, so the command goes on with its address."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return the reason."""
        return f"{self.reason}; the link's address can be paid on chain instead"


class SwapOffered(Event, frozen=True):
    """Channels cannot pay an invoice, so the command goes on with a swap."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return the reason."""
        return f"{self.reason}; a swap can pay it with on-chain coins instead"
