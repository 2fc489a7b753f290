"""Says when the members stop reserving the coins of a channel's funding that is signed, but not mined.

It can still be mined afterwards, so only a transaction ends it: a cancellation or a rescue.
"""

from __future__ import annotations

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment
from cluster.protocol.records.client.payments import StopReason

__all__ = ["is_overdue", "overdue_when"]

_DAYS = 21
"""For a funding that was stored without its height. The members wait 2,016 blocks, which take about 14 days."""


def is_overdue(state: PaymentState, payment: Payment) -> bool:
    """Return True for a signed funding whose coins another transaction may spend."""
    if not payment.is_funding or not any(attempt.raw for attempt in payment.paying):
        return False
    if payment.stop is not None and payment.stop.reason is StopReason.CANCEL:
        return True
    if (height := payment.record.overdue_height) is None:
        return state.now_ms >= payment.record.at_ms + _DAYS * 86_400_000
    return state.graph.height >= height


def overdue_when(funding: Payment) -> str:
    """Return the words that complete "if it is not mined"."""
    height = funding.record.overdue_height
    return f"within {_DAYS} days of its start" if height is None else f"by block {height:,}"
