"""Tells a retry that is no longer needed from a payment that only lost its coins to an equal bill."""

from __future__ import annotations

from msgspec import structs

from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Payment
from cluster.protocol.records.payments import StopReason, StopRecord

__all__ = ["paid_for", "reported_stop"]


def paid_for(state: PaymentState, payment: Payment) -> Payment | None:
    """Return the payment that has paid this one's bill: itself, or one that it retries. Return None if none has."""
    return next(filter(state.has_paid, state.line(payment, same_bill=True)), None)


def reported_stop(state: PaymentState, payment: Payment) -> StopRecord | None:
    """Return a payment's stop as callers see it. They take `duplicate` for paid, so another bill is a `conflict`."""
    stop = payment.stop
    if stop is None or stop.reason is not StopReason.DUPLICATE or paid_for(state, payment) is not None:
        return stop
    other = state.payments.get(state.line(payment, same_bill=True)[-1].record.replaces)
    if other is None:
        return stop
    mined = next(filter(state.has_paid, state.line(other)), other)
    detail = (
        f"payment {mined.short_id}, which has the same payees and amounts, was mined instead; "
        "if this is another bill, retry it with a new key that replaces this one"
    )
    return structs.replace(stop, reason=StopReason.CONFLICT, detail=detail)
