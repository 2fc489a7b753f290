"""Format a Lightning invoice for stdout."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from assent._client.channels.invoices.invoices import OwnInvoice
from assent._client.lightning.invoices import InvoiceInfo
from assent._client.payments.wording import msats
from assent.cli.money.table import table
from assent.cli.output import Output, foreign
from cluster.admin.dates import local_date
from cluster.errors import one_line
from policy.profile.wording import sats

__all__ = ["invoice_lines", "own_invoice_text", "own_invoices_text"]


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


def own_invoice_text(output: Output, invoice: OwnInvoice) -> str:
    """Return everything about one of our invoices, one fact on each line."""
    is_overpaid = invoice.received_msat > invoice.amount_msat
    facts = {
        "status": f"paid on {local_date(invoice.paid_ms)}" if invoice.paid_ms else invoice.status,
        "warning": invoice.doubt,
        "amount": output.amounts(msats(invoice.amount_msat)),
        "received": f"{output.amounts(msats(invoice.received_msat))}, says the host" if is_overpaid else "",
        "note": _quoted(invoice.note),
        "for": invoice.description_hash and f"the description with the hash {invoice.description_hash}",
        "key": _quoted(invoice.key),
        "expires": "" if invoice.paid_ms else local_date(invoice.expires_ms),
        "hash": invoice.payment_hash,
        "receipt": invoice.preimage,
        "invoice": invoice.invoice,
    }
    return "\n".join(f"{name + ':':<10}{text}" for name, text in facts.items() if text)


def own_invoices_text(output: Output, invoices: Sequence[OwnInvoice]) -> str:
    """Return a table with one row for each of our invoices."""
    if not invoices:
        return "no invoices yet"
    return table(
        ["TIME", *(local_date(invoice.created_ms) for invoice in invoices)],
        ["ID", *(invoice.payment_hash[:12] for invoice in invoices)],
        ["STATUS", *(invoice.status for invoice in invoices)],
        ["AMOUNT", *(output.amounts(msats(invoice.amount_msat)) for invoice in invoices)],
        ["", *(_quoted(invoice.note) for invoice in invoices)],
    )


def _quoted(own_text: str | None) -> str:
    return f"“{one_line(own_text)}”" if own_text else ""
