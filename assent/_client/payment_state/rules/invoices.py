"""The state machine's rules for payments of Lightning invoices. This module does no I/O."""

from __future__ import annotations

from collections.abc import Sequence

from assent._client.payment_state.rules.by_channel import SENDING, ByChannel
from assent._client.payment_state.rules.model import FINAL_DEPTH, Attempt, InvoiceStage, Payment, Status
from cluster.io.walletdb.provider import LEAST_BLOCKS
from cluster.protocol.records.client.payments import StopReason, StopRecord

__all__ = [
    "channel_stage",
    "channel_status",
    "invoice_stage",
    "is_channel_final",
    "is_swap_final",
    "lockup_failure",
    "preimage_of",
]


def preimage_of(payment: Payment) -> bytes:
    """Return the preimage of a payment's invoice, or empty bytes if it is not known."""
    if payment.channel is not None:
        return payment.channel.preimage
    settled = b"" if payment.settled is None else payment.settled.preimage
    return next((lockup.preimage for lockup in payment.lockups if lockup.preimage), settled)


def channel_status(channel: ByChannel, stop: StopRecord | None) -> Status:
    """Return the status of a payment through channels. A stop counts only once the payment cannot succeed."""
    if channel.preimage:
        return Status.CONFIRMED
    if not channel.can_succeed:
        if stop is None:
            return Status.QUEUED if channel.request is None else Status.FAILED
        return Status.WITHDRAWN if stop.reason is StopReason.WITHDRAW else Status.FAILED
    if stop is not None:
        return Status.CANCELLING
    return Status.BROADCAST if channel_stage(channel) is InvoiceStage.SENDING else Status.AWAITING_APPROVAL


def channel_stage(channel: ByChannel) -> InvoiceStage:
    """Return the stage of a payment through channels."""
    if channel.preimage:
        return InvoiceStage.PAID
    is_out = channel.is_unproven or (channel.can_succeed and channel.progress == SENDING)
    return InvoiceStage.SENDING if is_out else InvoiceStage.UNFUNDED


def is_channel_final(channel: ByChannel, stop: StopRecord | None) -> bool:
    """Return True if a payment through channels is paid and its fee is known, or if it can no longer succeed."""
    return channel.fee_msat is not None or channel_status(channel, stop) in (Status.WITHDRAWN, Status.FAILED)


def invoice_stage(payment: Payment, height: int) -> InvoiceStage:
    """Return the stage of an invoice whose lockup is confirmed. Only the preimage makes it paid."""
    if preimage_of(payment):
        return InvoiceStage.PAID
    if any(lockup.is_claimed for lockup in payment.lockups):
        return InvoiceStage.CLAIMED
    if _is_settled_as_refunded(payment) or any(lockup.refunded_at is not None for lockup in payment.lockups):
        return InvoiceStage.REFUNDED
    is_due = any(height >= lockup.timeout for lockup in payment.lockups)
    return InvoiceStage.REFUND_DUE if is_due else InvoiceStage.LOCKED


def is_swap_final(payment: Payment, height: int) -> bool:
    """Return True if an invoice whose lockup is confirmed is paid, or refunded `FINAL_DEPTH` blocks deep."""
    stage = invoice_stage(payment, height)
    if stage is not InvoiceStage.REFUNDED:
        return stage is InvoiceStage.PAID
    heights = (lockup.refunded_at for lockup in payment.lockups if lockup.refunded_at is not None)
    return _is_settled_as_refunded(payment) or any(height - at + 1 >= FINAL_DEPTH for at in heights)


def _is_settled_as_refunded(payment: Payment) -> bool:
    return payment.settled is not None and payment.settled.is_refunded


def lockup_failure(
    payment: Payment, attempts: Sequence[Attempt], height: int, now_ms: int
) -> tuple[StopReason, str] | None:
    """Return why these unconfirmed attempts must not fund the payment's swaps, or None if they may."""
    if not all(attempt.pays for attempt in attempts):
        return None
    own = {attempt.txid for attempt in payment.paying}
    # After the loss of the database, `was_broadcast` is only assumed, and `checked` is empty.
    is_out = any(attempt.was_broadcast and attempt.checked for attempt in attempts)
    for lockup in () if is_out else payment.lockups:
        if lockup.funded_by - own or (lockup.preimage and not lockup.funded_by):
            return StopReason.CONFLICT, "another transaction has funded the invoice"
        if now_ms >= lockup.expires_ms:
            return StopReason.EXPIRED, "the invoice has expired"
        if lockup.timeout < height + LEAST_BLOCKS:
            return StopReason.EXPIRED, f"the offer of swap {lockup.swap_id} times out too soon"
        if lockup.is_abandoned:
            return StopReason.EXPIRED, f"the provider has given up swap {lockup.swap_id}"
    return None
