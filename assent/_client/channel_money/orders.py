"""Turns an invoice into an order for a channel wallet."""

from __future__ import annotations

from dataclasses import replace

from assent._client.payments.order import Order, output_of
from cluster.errors import UsageError
from cluster.inputs.destinations import parse_invoice
from cluster.records.payments import PaymentKind
from taproot import Network

__all__ = ["channel_order"]


def channel_order(order: Order, invoice: str, network: Network, max_fee_msat: int | None = None) -> Order:
    """Return `order` as the payment of an invoice through channels. Raise UsageError if the invoice is invalid."""
    parsed = parse_invoice(invoice, network)
    if not parsed.amount_sats:
        raise UsageError(
            "the invoice names no amount; ask the payee for one that does", code="invalid-invoice"
        )
    return replace(
        order,
        kind=PaymentKind.INVOICE,
        outputs=(output_of(b"\xff" + parsed.payee, parsed.amount_sats),),
        reference=parsed.payment_hash,
        invoice=invoice,
        max_fee_msat=max_fee_msat,
    )
