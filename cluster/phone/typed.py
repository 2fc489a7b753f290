"""What an owner types into a phone to pay, and whether a transaction is exactly that."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.errors import Misbehaviour, UsageError
from cluster.requests.phone_requests import MOST_SATS
from policy.profile.units import SATS, NotAQuantity
from taproot import CHANGE, NODE, Network, Spend, SpendOutput, address_to_script, script_to_address
from taproot.invoices import NotProven, is_lightning, read_invoice
from taproot.uri import asked_sats

__all__ = ["Typed"]


@dataclass(frozen=True, slots=True)
class Typed:
    """One payee, and how much it gets."""

    to: str
    script: bytes
    sats: int

    @classmethod
    def read(cls, to: str, amount: str, network: Network) -> Typed:
        """An invoice, an address or a `bitcoin:` URI, and an amount with its unit unless that has one; UsageError."""
        if is_lightning(to):
            return cls._of_invoice(to, amount, network)
        try:
            script = address_to_script(to.strip(), network)
        except ValueError as wrong:
            raise UsageError(f"This address cannot be paid: {wrong}") from None
        try:
            sats = SATS.parse(amount) if amount else asked_sats(to)
        except NotAQuantity as wrong:
            raise UsageError(f"The amount: {wrong}") from None
        if not sats or sats > MOST_SATS:
            raise UsageError("Say how much to pay.")
        return cls(script_to_address(script, network) or "", script, sats)

    @classmethod
    def _of_invoice(cls, text: str, amount: str, network: Network) -> Typed:
        try:
            invoice = read_invoice(text, network)
        except NotProven as wrong:
            raise UsageError(f"This cannot be paid: {wrong}") from None
        if amount or not invoice.amount_sats:
            raise UsageError("An invoice must name its amount itself: leave the amount empty.")
        return cls(invoice.text, NODE + invoice.payee, invoice.amount_sats)

    def _is(self, paid: SpendOutput) -> bool:
        # What a swap locks beyond its invoice is shown as the provider's fee.
        if paid.swap is not None and paid.swap.invoice.text == self.to:
            return paid.amount_sats >= self.sats
        return (paid.script_pubkey, paid.amount_sats) == (self.script, self.sats)

    def check(self, spend: Spend) -> SpendOutput:
        """The output that pays this; Misbehaviour unless there is one, and all else is the wallet's own change."""
        paid = [
            one
            for one in spend.outputs
            if one.path is None or one.path.branch != CHANGE or one.script_pubkey == self.script
        ]
        if len(paid) != 1 or not self._is(paid[0]):
            raise Misbehaviour(
                "The first device made another payment than you typed, and this phone does not agree to it. "
                "Somebody may have broken in there: freeze the wallet on all devices."
            )
        return paid[0]
