"""Parse the payment that an owner entered on a phone, and check that a transaction pays exactly that."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from cluster.errors import Misbehaviour, UsageError
from cluster.protocol.inputs.amounts import agreed_sats
from cluster.protocol.inputs.destinations import (
    check_has_amount,
    names_invoice,
    parse_invoice,
    payee_name,
    read_destination,
    with_invoice,
)
from cluster.protocol.inputs.forms import amount_error, at_field, form_sats, without_marks
from cluster.protocol.inputs.sources import Source, linked_source, names_source, read_source
from taproot import CHANGE, NODE, Invoice, Network, Spend, SpendOutput, least_sats, script_to_address
from taproot.uri import is_link, read_link

__all__ = ["Typed"]


@dataclass(frozen=True, slots=True)
class Typed:
    """A payment as the owner entered it on the phone: the payee and the amount that the payee receives."""

    to: str
    script: bytes
    sats: int
    name: str = ""
    """The label of the link, if any. The payee wrote it, so escape it for display."""
    note: str = field(default="", compare=False)
    """The message of the link or the description of the invoice, also the payee's."""
    is_invoice: bool = False
    linked: Invoice | None = field(default=None, compare=False)
    """The invoice that the link offers besides its address."""
    source: Source | None = field(default=None, compare=False)
    """The offer, Lightning address or LNURL in `text`. `script` is empty unless a link also has an address."""
    text: str = field(default="", compare=False)
    is_blinded: bool = False

    @property
    def bill(self) -> str:
        """The payee for the first device, which must know both halves of a link to pay only one."""
        return self.text or with_invoice(self.to, self.linked)

    @classmethod
    def read(cls, to: str, amount: str, network: Network, *, everything: bool = False) -> Typed:
        """Parse an invoice, address or `bitcoin:` URI, and an amount with unit. Raise UsageError if either is invalid.

        The amount is empty for an invoice, and may be empty for a URI that includes one. With `everything`, `sats`
        is 0 and the payee gets all that is available.
        """
        payee, entered = cls.payee(to, network), form_sats(amount)
        if not payee.script:  # this device would sign a swap for a payee that the first device chose
            raise UsageError("only a Lightning channel can pay this from here", code="no-channel-wallet")
        if payee.is_invoice and not payee.sats:
            with at_field("to"):
                check_has_amount(parse_invoice(payee.to, network))
        if payee.is_invoice and (entered or everything):
            raise amount_error("invoice")
        if everything and payee.sats:
            raise amount_error("differs")
        if everything:
            return payee
        with at_field("amount", problem="differs"):
            sats = agreed_sats("Amount", {"the link": payee.sats or None, "the form": entered})
        if sats is None:
            raise amount_error("empty")
        return replace(payee, sats=sats)

    @classmethod
    def payee(cls, text: str, network: Network) -> Typed:
        """Parse an invoice, its source, an address or a link. `sats` is 0 if it has no amount. Raise UsageError."""
        text = without_marks(text).strip().encode(errors="replace").decode()  # C code rejects lone surrogates
        with at_field("to"):
            if names_source(text):
                named = read_source(text, network)
                sats, rest = divmod(named.msat or 0, 1000)
                return cls(named.name, b"", 0 if rest else sats, source=named, text=text)
            if names_invoice(text):
                invoice = parse_invoice(text, network)
                note = payee_name(invoice.words)
                return cls(
                    invoice.text,
                    NODE + invoice.payee,
                    invoice.amount_sats,
                    note=note,
                    is_invoice=True,
                    is_blinded=invoice.is_blinded,
                )
            place = read_destination(text, network, "To")
        note = payee_name(read_link(text).message) if is_link(text) else ""
        address = script_to_address(place.script, network) or ""
        source = linked_source(text, network)
        return cls(
            address,
            place.script,
            place.sats or 0,
            place.label,
            note,
            linked=place.invoice,
            source=source,
            text=text if source else "",
        )

    def payee_facts(self) -> dict[str, object]:
        """Return the payee for the page."""
        facts = {"to": self.to, "sats": self.sats or None, "name": self.name, "note": self.note}
        if self.source is not None and not self.script:
            facts |= {"is_source": True}
        elif self.source is not None and self.source.offer is not None and self.linked is None:
            facts |= {"has_offer": True}
        elif self.is_blinded:
            facts |= {"is_blinded": True}
        return {**facts, "is_invoice": self.is_invoice}

    def check_dust(self) -> None:
        """Raise UsageError if the amount is too small for the network to relay."""
        if not self.is_invoice and 0 < self.sats < (limit := least_sats(self.script)):
            with at_field("amount", limit_sats=limit):
                raise UsageError(f"Amount: the least that can be paid is {limit} sat", code="dust-output")

    def _is_paid_by(self, paid: SpendOutput) -> bool:
        # Whatever a swap locks above the invoice's amount is displayed as the provider's fee.
        if paid.swap is not None and paid.swap.invoice.text == self.to:
            return paid.amount_sats >= self.sats
        return paid.script_pubkey == self.script and self.sats in (0, paid.amount_sats)

    def check(self, spend: Spend) -> SpendOutput:
        """Verify that `spend` makes only this payment, plus change, and return its output. Else raise Misbehaviour."""
        paid = [
            output
            for output in spend.outputs
            if output.path is None or output.path.branch != CHANGE or output.script_pubkey == self.script
        ]
        has_change_despite_max = not self.sats and len(spend.outputs) > 1
        if len(paid) != 1 or has_change_despite_max or not self._is_paid_by(paid[0]):
            raise Misbehaviour(
                "The first device drafted a different payment than you entered, so this phone rejects it. "
                "That device may be compromised: freeze the wallet on all devices.",
                code="draft-mismatch",
            )
        return paid[0]
