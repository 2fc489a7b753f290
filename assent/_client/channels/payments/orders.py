"""Turns an invoice into an order for a channel wallet."""

from __future__ import annotations

from dataclasses import replace

from assent._client.payments.order import Order, output_of
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import check_has_amount, invoice_to_pay
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Invoice, Network
from taproot.spend import MAX_MONEY_SATS

__all__ = ["channel_order", "with_invoice"]


def channel_order(
    order: Order, invoice: str, network: Network, max_fee_msat: int | None = None, msat: int | None = None
) -> Order:
    """Return `order` as the payment of an invoice through channels. Raise UsageError if the invoice is invalid.

    `msat` is the amount for an invoice without one.
    An expired invoice passes, because the order may repeat a payment that was made in time.
    """
    order = replace(order.with_link(invoice, network, msat), max_fee_msat=max_fee_msat)
    return with_invoice(order, invoice_to_pay(invoice, network, msat))


def with_invoice(order: Order, parsed: Invoice) -> Order:
    """Act as `channel_order` for an invoice that is already parsed."""
    if not parsed.is_amount_chosen:
        check_has_amount(parsed)
    if not 0 <= (order.max_fee_msat or 0) <= 1000 * MAX_MONEY_SATS:
        raise UsageError("the fee cap is negative, or more than all bitcoin", code="invalid-amount")
    return replace(
        order,
        kind=PaymentKind.INVOICE,
        outputs=(output_of(parsed.policy_payee, parsed.amount_sats, order.source_name),),
        reference=parsed.payment_hash,
        invoice=parsed,
    )
