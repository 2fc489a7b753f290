"""Writes and reads what a first device reports about a payment in the tail."""

from __future__ import annotations

from cluster.protocol.messages.tails import PAYMENT_CONDITION, TAIL_REVISION
from cluster.protocol.requests.conditions import PaymentCondition
from cluster.protocol.requests.older_texts import condition_in
from cluster.protocol.requests.wallet_payloads import PaymentShown

__all__ = ["condition_of", "is_perhaps_paid", "with_condition"]


def with_condition(
    payment: PaymentShown, condition: PaymentCondition | None, *, perhaps_paid: bool
) -> PaymentShown:
    """Return a payment with these facts. The field is never left out, since then its explanation would be read."""
    return PAYMENT_CONDITION.put(payment, (condition or "", perhaps_paid), [TAIL_REVISION])


def condition_of(payment: PaymentShown) -> PaymentCondition | None:
    """Return a reported payment's condition, or None if it has none that this release knows."""
    if (field := PAYMENT_CONDITION.get(payment)) is None:
        return condition_in(payment.explanation)
    return next((known for known in PaymentCondition if known == field[0]), None)


def is_perhaps_paid(payment: PaymentShown) -> bool:
    """Return True if the first device says that a stopped payment's bill may be paid elsewhere."""
    field = PAYMENT_CONDITION.get(payment)
    return field is not None and field[1]
