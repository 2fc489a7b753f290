"""`assent invoice show`: decode a Lightning invoice, without a wallet or a network."""

from __future__ import annotations

import click

from assent._client.lightning.invoices import InvoiceInfo, parse_invoice
from assent.cli.call import Call, common
from assent.cli.lightning.invoice_view import invoice_lines
from taproot import Network

__all__ = ["invoice"]


@click.group()
def invoice() -> None:
    """Inspect Lightning invoices. To pay one, run `assent pay INVOICE`."""


@invoice.command()
@common
@click.argument("text", metavar="INVOICE")
def show(call: Call, *, text: str) -> None:
    """Show an invoice's payee, amount and expiry."""
    info = InvoiceInfo.of(parse_invoice(text, None if call.network is None else Network(call.network)))
    call.output.give(info, "\n".join(invoice_lines(call.output, info)))
