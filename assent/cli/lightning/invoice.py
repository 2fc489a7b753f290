"""`assent invoice show`: what a Lightning invoice says, without a wallet or a network."""

from __future__ import annotations

import time
from datetime import UTC, datetime

import click

from assent.cli.call import Call, common
from assent.cli.output import foreign
from cluster.errors import UsageError
from policy.profile.wording import sats
from taproot import Invoice, Network
from taproot.invoices import NotProven, read_invoice

__all__ = ["facts_of", "invoice", "invoice_of", "lines_of"]


@click.group()
def invoice() -> None:
    """Lightning invoices; `assent pay INVOICE` pays one."""


@invoice.command()
@common
@click.argument("text", metavar="INVOICE")
def show(call: Call, *, text: str) -> None:
    """Show who signed an invoice, for how much, and until when."""
    read = invoice_of(text, None if call.network is None else Network(call.network))
    call.output.give(facts_of(read), "\n".join(lines_of(read)))


def invoice_of(text: str, network: Network | None) -> Invoice:
    """What a person typed; UsageError."""
    try:
        return read_invoice(text, network)
    except NotProven as wrong:
        raise UsageError(str(wrong)) from None


def facts_of(read: Invoice) -> dict[str, object]:
    """For scripts."""
    return {
        "payee": f"node:{read.payee.hex()}",
        "amount_sats": read.amount_sats or None,
        "network": read.network.value,
        "words": read.words,
        "expires": read.expires_s,
        "expired": read.expires_s <= time.time(),
        "payment_hash": read.payment_hash.hex(),
    }


def lines_of(read: Invoice) -> list[str]:
    """For people."""
    until = f"{datetime.fromtimestamp(read.expires_s, UTC):%Y-%m-%d %H:%M} UTC"
    return [
        f"payee    node:{read.payee.hex()}",
        f"amount   {sats(read.amount_sats) if read.amount_sats else 'none is named'} ({read.network.value})",
        *([f"words    {foreign(read.words)}"] if read.words else []),
        f"{'expired' if read.expires_s <= time.time() else 'expires'}  {until}",
        f"hash     {read.payment_hash.hex()}",
    ]
