"""Tells what a stopped payment means for other ways to pay its bill. This module does no I/O."""

from __future__ import annotations

from assent._client.payment_state.database.doubts import is_called_paid
from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.model import Payment
from assent._client.signing.awaited_words import has_judged
from cluster.protocol.records.client.payments import StopReason
from cluster.protocol.requests.service.payment_results import NodeVerdict
from policy.judging.lightning.channel_tags import INVOICE_TWICE

__all__ = ["is_perhaps_paid", "was_refused"]

_UNABLE = frozenset(
    {
        "members-asleep",
        "payment-busy",
        "payment-fee-cap",
        "payment-no-capacity",
        "payment-no-channel",
        "payment-no-route",
        "payment-peer-away",
        "payment-timeout",
        "payment-too-slow",
    }
)
"""The host's tags for a payment that the channels could not carry."""


def was_refused(payment: Payment) -> bool:
    """Return True if a person, a policy or the payee may have refused a stopped payment.

    A request to the channels that expired or was withdrawn counts, since a client that was off has missed its verdicts.
    """
    if payment.stop is None:
        return False
    if (channel := payment.channel) is None:
        verdicts = (verdict for attempt in payment.paying if not attempt.raw for verdict in attempt.verdicts)
        return payment.stop.reason is StopReason.REFUSED or any(map(_refuses, verdicts))
    if any(map(_refuses, channel.verdicts)):  # these are signed, and the host's tag is not
        return True
    if channel.result is None:
        return False
    if channel.result.code == "payment-rejected":
        # A payee also rejects an invoice that is paid, but nobody else has one that this client fetched.
        return source_name(payment.record) is None
    return channel.result.code not in _UNABLE


def is_perhaps_paid(payment: Payment) -> bool:
    """Return True if nodes refused a payment because they know another of its invoice, or may have forgotten one.

    A held invoice that its owner has called paid counts too, since the client has no proof of that.
    """
    if payment.stop is None:
        return False
    if is_called_paid(payment.stop):
        return True
    if (channel := payment.channel) is None:
        return any(INVOICE_TWICE in refusal_codes(attempt) for attempt in payment.paying[-1:])
    if channel.result is None or channel.can_succeed:
        return False
    return channel.result.code == INVOICE_TWICE or any(INVOICE_TWICE in v.codes for v in channel.verdicts)


def _refuses(verdict: NodeVerdict) -> bool:
    return verdict.decision == "refuse" and has_judged(verdict.codes)
