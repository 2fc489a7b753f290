"""Pays an invoice through channels while a command waits."""

from __future__ import annotations

from assent._client.payments.command import PaymentCommand
from assent._client.payments.order import Order
from assent._client.payments.results import PaymentResult

__all__ = ["pay_by_channel"]


def pay_by_channel(command: PaymentCommand, order: Order) -> PaymentResult:
    """Store an order of `channel_order`, or find the payment that it repeats, and return once it is paid."""
    raise NotImplementedError
