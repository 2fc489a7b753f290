"""Format a Lightning invoice or offer for stdout."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from assent._client.channels.invoices.invoices import OwnInvoice
from assent._client.lightning.decoding import OfferInfo
from assent._client.lightning.invoices import InvoiceInfo
from assent._client.payments.wording import msats
from assent.cli.common.output import Output, foreign, foreign_note
from assent.cli.money.table import table
from cluster.admin.dates import local_date
from cluster.errors import one_line
from policy.profile.wording import sats

__all__ = ["invoice_lines", "offer_lines", "own_invoice_text", "own_invoices_text"]


def invoice_lines(output: Output, invoice: InvoiceInfo) -> list[str]:
    """Return a line for each field of the invoice."""
    amount = output.amounts(sats(invoice.amount_sats)) if invoice.amount_sats else "none is named"
    lines = [*_shared_lines(invoice, f"{amount} ({invoice.network})"), f"hash     {invoice.payment_hash}"]
    if invoice.payee.startswith("offer:"):
        lines += [
            f"signer   {invoice.signer}",
            "proven   that the offer's issuer signed it, but not who that is",
        ]
    elif invoice.is_blinded:
        lines.append("proven   only that this key signed it; its paths are blinded, so the key names nobody")
    return lines


def offer_lines(output: Output, offer: OfferInfo) -> list[str]:
    """Return a line for each field of the offer."""
    price = output.amounts(msats(offer.amount_msat)) if offer.amount_msat else "you name it"
    if offer.currency:
        price = f"{offer.foreign_price}; you name the sats"
    return [
        *_shared_lines(offer, f"{price} ({', '.join(offer.networks) or 'an unknown chain'})"),
        *([] if offer.max_quantity is None else [f"items    1 to {offer.max_quantity or 'any number'}"]),
        *(f"signer   {key}" for key in offer.signers),
        "proven   at each payment, that a signer above issued the invoice, but not who that is",
    ]


def _shared_lines(info: InvoiceInfo | OfferInfo, amount: str) -> list[str]:
    expiry = f"{datetime.fromtimestamp(info.expires or 0, UTC):%Y-%m-%d %H:%M} UTC"
    return [
        f"payee    {info.payee}",
        f"amount   {amount}",
        *([f"words    {foreign(info.words)}"] if info.words else []),
        *([f"issuer   {foreign(info.issuer)}"] if info.issuer else []),
        f"{'expired' if info.expired else 'expires'}  {'never' if info.expires is None else expiry}",
    ]


def own_invoice_text(output: Output, invoice: OwnInvoice) -> str:
    """Return everything about one of our invoices, one fact on each line."""
    is_overpaid = invoice.received_msat > invoice.amount_msat
    facts = {
        "status": f"paid on {local_date(invoice.paid_ms)}" if invoice.paid_ms else invoice.status,
        "warning": invoice.doubt,
        "amount": output.amounts(msats(invoice.amount_msat)),
        "received": f"{output.amounts(msats(invoice.received_msat))}, says the host" if is_overpaid else "",
        "note": _note(invoice),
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
        ["", *(_note(invoice) for invoice in invoices)],
    )


def _note(invoice: OwnInvoice) -> str:
    has_comment = invoice.route not in (None, invoice.note)  # a stranger wrote what follows the route
    return foreign_note(invoice.note) if has_comment else _quoted(invoice.note)


def _quoted(own_text: str | None) -> str:
    return f"“{one_line(own_text)}”" if own_text else ""
