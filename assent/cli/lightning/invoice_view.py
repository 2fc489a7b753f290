"""Format a Lightning invoice for stdout."""

from __future__ import annotations

from datetime import UTC, datetime

from assent._client.lightning.invoices import InvoiceInfo
from assent.cli.output import Output, foreign
from policy.profile.wording import sats

__all__ = ["invoice_lines"]


def invoice_lines(output: Output, invoice: InvoiceInfo) -> list[str]:
    """Return a line for each field of the invoice."""
    amount = output.amounts(sats(invoice.amount_sats)) if invoice.amount_sats else "none is named"
    expiry = f"{datetime.fromtimestamp(invoice.expires, UTC):%Y-%m-%d %H:%M} UTC"
    return [
        f"payee    {invoice.payee}",
        f"amount   {amount} ({invoice.network})",
        *([f"words    {foreign(invoice.words)}"] if invoice.words else []),
        f"{'expired' if invoice.expired else 'expires'}  {expiry}",
        f"hash     {invoice.payment_hash}",
    ]
