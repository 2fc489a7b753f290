"""Parse the payment that an owner entered on a phone, and check that a transaction pays exactly that."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.errors import Misbehaviour, UsageError
from cluster.inputs.amounts import agreed_sats, amount_sats
from cluster.inputs.destinations import names_invoice, parse_invoice, read_destination
from cluster.requests.wallet_payloads import MAX_SATS
from taproot import CHANGE, NODE, Network, Spend, SpendOutput, script_to_address

__all__ = ["Typed"]


@dataclass(frozen=True, slots=True)
class Typed:
    """A payment as the owner entered it on the phone: the payee and the amount that the payee receives."""

    to: str
    script: bytes
    sats: int
    name: str = ""
    """The label of the link, if any. The payee wrote it, so escape it for display."""

    @classmethod
    def read(cls, to: str, amount: str, network: Network) -> Typed:
        """Parse an invoice, address or `bitcoin:` URI, and an amount with unit. Raise UsageError if either is invalid.

        The amount is empty for an invoice, and may be empty for a URI that includes one.
        """
        if names_invoice(to):
            return cls._of_invoice(to, amount, network)
        destination = read_destination(to, network, "To")
        # Many keypads have only a comma.
        entered = amount_sats(amount, "Amount", decimal_comma=True) if amount else None
        sats = agreed_sats("Amount", {"the link": destination.sats, "the form": entered})
        if not sats or sats > MAX_SATS:
            raise UsageError("Enter an amount above zero and at most 21 million BTC.", code="invalid-amount")
        return cls(
            script_to_address(destination.script, network) or "", destination.script, sats, destination.label
        )

    @classmethod
    def _of_invoice(cls, text: str, amount: str, network: Network) -> Typed:
        invoice = parse_invoice(text, network)
        if amount or not invoice.amount_sats:
            raise UsageError(
                "The invoice must include its amount. Leave the amount field empty.", code="invalid-amount"
            )
        return cls(invoice.text, NODE + invoice.payee, invoice.amount_sats)

    def _is_paid_by(self, paid: SpendOutput) -> bool:
        # Whatever a swap locks above the invoice's amount is displayed as the provider's fee.
        if paid.swap is not None and paid.swap.invoice.text == self.to:
            return paid.amount_sats >= self.sats
        return (paid.script_pubkey, paid.amount_sats) == (self.script, self.sats)

    def check(self, spend: Spend) -> SpendOutput:
        """Verify that `spend` makes only this payment, plus change, and return its output. Else raise Misbehaviour."""
        paid = [
            output
            for output in spend.outputs
            if output.path is None or output.path.branch != CHANGE or output.script_pubkey == self.script
        ]
        if len(paid) != 1 or not self._is_paid_by(paid[0]):
            raise Misbehaviour(
                "The first device drafted a different payment than you entered, so this phone rejects it. "
                "That device may be compromised: freeze the wallet on all devices.",
                code="draft-mismatch",
            )
        return paid[0]
