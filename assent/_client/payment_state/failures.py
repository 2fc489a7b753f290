"""The state machine's rules for when a payment or an attempt has failed. This module does no I/O."""

from __future__ import annotations

from assent._client.payment_state.facts import PaymentFacts
from assent._client.payment_state.invoices import (
    lockup_failure,
)
from assent._client.payment_state.model import (
    HOLDING,
    OPEN,
    Attempt,
    Payment,
)
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.payments import PaymentKind, StopReason, StopRecord

__all__ = ["find_stop"]

_REFUND_GRACE_BLOCKS = 144
"""A refund may be signed long before its timeout. It does not expire until this many blocks after that."""

_NO_RIVAL = (
    "its coins no longer exist: their transaction was replaced or left the chain, or they were spent in a block "
    "that the chain backend has pruned, in which case the payee may have been paid"
)


def find_stop(state: PaymentFacts, payment: Payment) -> StopRecord | None:
    """Return the failure of a driven payment, or of one of its attempts, or None."""
    if payment.stop is None and state.is_in_doubt(payment):
        return None
    status = state.status(payment)
    if status in OPEN and (failure := _failure(state, payment)) is not None:
        return StopRecord(state.now_ms, payment.id, b"", *failure)
    for attempt in state.wanted(payment) if status in HOLDING and state.graph.is_current else ():
        if not attempt.raw and state.now_ms >= attempt.deadline_ms:
            return StopRecord(state.now_ms, payment.id, attempt.txid, StopReason.EXPIRED, "")
        if failure := lockup_failure(payment, [attempt], state.graph.height, state.now_ms):
            return StopRecord(state.now_ms, payment.id, attempt.txid, *failure)
    return None


def _failure(state: PaymentFacts, payment: Payment) -> tuple[StopReason, str] | None:
    if payment.is_waiting:
        return _failure_in_queue(state, payment)
    intended, wanted = state.intended(payment), state.wanted(payment)
    if not intended:
        last = payment.attempts[-1].stop if payment.attempts else None
        return (StopReason.CONFLICT, "") if last is None else (last.reason, last.detail)
    if not state.graph.is_current:
        return None
    if any(map(state.has_paid, state.line(payment)[1:])):
        return StopReason.DUPLICATE, ""
    if payment.record.replaces and state.equal_rival(payment):
        return StopReason.CONFLICT, ""
    if not wanted and not _may_redraft(state, payment, intended[-1]):
        return StopReason.CONFLICT, "" if state.graph.rivals(intended[-1].txid) else _NO_RIVAL
    if failure := lockup_failure(payment, wanted or intended[-1:], state.graph.height, state.now_ms):
        return failure
    is_late = all(_is_late(state, payment, attempt) for attempt in intended)
    if is_late and not any(attempt.was_broadcast for attempt in wanted):
        return StopReason.EXPIRED, ""
    return None


def _failure_in_queue(state: PaymentFacts, payment: Payment) -> tuple[StopReason, str] | None:
    if state.graph.is_current and any(map(state.has_paid, state.line(payment)[1:])):
        return StopReason.DUPLICATE, ""
    if state.graph.is_current and payment.record.replaces and state.equal_rival(payment):
        return StopReason.CONFLICT, ""
    if state.now_ms < payment.deadline_ms:
        return None
    obstacle = "" if payment.queued is None else payment.queued.obstacle
    return StopReason.EXPIRED, obstacle and f"it could not be drafted in time: {obstacle}"[:MAX_NOTE_CHARS]


def _is_late(state: PaymentFacts, payment: Payment, attempt: Attempt) -> bool:
    if payment.is_funding and attempt.raw:
        return False  # the nodes that signed it let nothing else spend its coins
    is_signed_refund = payment.record.kind is PaymentKind.REFUND and attempt.raw
    if is_signed_refund and state.graph.height < attempt.locktime + _REFUND_GRACE_BLOCKS:
        return False
    return state.now_ms >= attempt.deadline_ms


def _may_redraft(state: PaymentFacts, payment: Payment, displaced: Attempt) -> bool:
    """Return True if only this client's own payments displaced the attempt, and other coins may replace it."""
    has_chosen_coins = any(attempt.record.has_chosen_coins for attempt in state.intended(payment))
    if payment.has_given_inputs or has_chosen_coins or displaced.record.instruction is None:
        return False
    if state.graph.lacks_inputs(displaced.txid) or (payment.queued is not None and payment.queued.is_revoked):
        return False
    rivals = map(state.owner, state.graph.rivals(displaced.txid))
    return all(
        rival is not None and not rival.is_imported and rival.record.kind is not PaymentKind.RESCUE
        for rival in rivals
    )
