"""Gives an invoice without an amount the payer's. Only wallets with channels load this."""

from __future__ import annotations

from msgspec.structs import replace

from taproot.lightning import bolt11
from taproot.lightning.invoices import NotProven, first_field, read_fields
from taproot.spend import MAX_MONEY_SATS, Invoice

_DEMANDS_SECRET = 1 << 14


def with_amount(invoice: Invoice, msat: int | None) -> Invoice:
    """Return an invoice to be paid with `msat`, which only one without an amount needs. Else raise NotProven."""
    if invoice.amount_msat:
        if msat not in {None, invoice.amount_msat}:
            raise NotProven(
                "invoice-amount", f"the invoice is for {invoice.amount_msat:,} msat, not {msat:,}"
            )
        return invoice
    if msat is None or not 0 < msat <= 1000 * MAX_MONEY_SATS:
        raise NotProven("invoice-amount", "the invoice names no amount, and no valid one is given")
    # A payee who takes a payment without the secret would take the last hop's smaller one too.
    features = bolt11.number_of(first_field(read_fields(invoice.text)[1], "9") or "")
    if invoice.is_blinded or not features & _DEMANDS_SECRET:
        raise NotProven(
            "invoice-amount",
            "the invoice names no amount and demands no payment secret, so a node on the route could keep the "
            "money; ask the payee for an invoice with an amount",
        )
    return replace(invoice, amount_msat=msat, amount_sats=-(-msat // 1000), is_amount_chosen=True)
