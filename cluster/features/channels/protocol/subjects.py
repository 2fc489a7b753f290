"""Turns a parsed request into the payment that members approve and the log holds."""

from __future__ import annotations

from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject
from lightning.log.state import Payment


def payment_of(subject: Subject) -> Payment:
    """Return the payment that a request orders. Raise BadRequest if it asks for a transaction."""
    ordered = subject.spend.channel_payment
    if ordered is None:
        raise BadRequest("payment-order", "the request is no order to pay an invoice")
    return Payment(
        subject.request_id,
        ordered.invoice.payment_hash,
        ordered.invoice.amount_msat,
        ordered.max_fee_msat,
        ordered.last_block,
        ordered.last_height,
    )
