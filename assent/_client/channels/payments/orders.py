"""Turns an invoice into an order for a channel wallet."""

from __future__ import annotations

from dataclasses import replace

from assent._client.payments.order import Order, output_of
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import parse_invoice
from cluster.protocol.records.payments import PaymentKind
from taproot import Network
from taproot.spend import MAX_MONEY_SATS, NODE

__all__ = ["channel_order"]


def channel_order(order: Order, invoice: str, network: Network, max_fee_msat: int | None = None) -> Order:
    """Return `order` as the payment of an invoice through channels. Raise UsageError if the invoice is invalid.

    An expired invoice passes, because the order may repeat a payment that was made in time.
    """
    parsed = parse_invoice(invoice, network)
    if not parsed.amount_msat:
        raise UsageError(
            "this invoice has no amount; ask for one with an amount", code="invoice-without-amount"
        )
    if max_fee_msat is not None and not 0 <= max_fee_msat <= 1000 * MAX_MONEY_SATS:
        raise UsageError("the fee cap is negative, or more than all bitcoin", code="invalid-amount")
    return replace(
        order.with_link(invoice, network),
        kind=PaymentKind.INVOICE,
        outputs=(output_of(NODE + parsed.payee, parsed.amount_sats),),
        reference=parsed.payment_hash,
        invoice=parsed,
        max_fee_msat=max_fee_msat,
    )
