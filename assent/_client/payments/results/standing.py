"""Tells how far an instruction has come, for a command or a device that waits for it."""

from __future__ import annotations

from assent._client.payment_state.duplicates import paid_for, reported_stop
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.by_channel import UNDECIDED
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import HOLDING, Payment, Status
from assent._client.payments.errors import (
    already_paid,
    channel_failure,
    check_no_equal_rival,
    perhaps_paid,
    stop_error,
)
from assent._client.payments.wording import (
    IN_DOUBT,
    NEEDS_INTENT,
    PAYEE_HAS_SPENT,
    explain_channel,
    explain_equal_rival,
    explain_queued,
    explain_stop,
)
from cluster.errors import ChainError, ClusterError, Waiting
from cluster.protocol.records.client.payments import Role, StopReason

__all__ = ["check_not_failed", "consequence", "is_over", "is_sent", "still_open"]


def is_over(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment has ended, or is a held one whose stop needs no transaction."""
    if payment.stop is not None and state.is_in_doubt(payment):
        return not state.wanted(payment) and not state.exposed(payment)
    return state.status(payment) not in HOLDING


def is_sent(state: PaymentState, payment: Payment, role: Role) -> bool:
    """Return True if a payment has ended or has evidence. A bump or a cancellation needs that for its own attempt."""
    if is_over(state, payment):
        return True
    best = state.best(payment)
    return best is not None and best.has_evidence and (role is Role.PAY or best is state.wanted(payment)[-1])


def check_not_failed(state: PaymentState, payment: Payment, role: Role, txid: bytes) -> None:
    """Raise the error that ends the wait, if the payment or the instruction's own attempt, `txid`, has been stopped."""
    if role is Role.PAY and state.is_in_doubt(payment) and (payment.stop or not state.exposed(payment)):
        raise Waiting(f"payment {payment.short_id} is pending: {IN_DOUBT}", code="payment-pending")
    if payment.channel is not None:
        _check_channel(state, payment, role)
        return
    if state.confirmations(payment):
        if role is Role.CANCEL:
            raise already_paid(state, payment, "the cancellation was not mined", lead="too late: ")
        return
    if role is not Role.CANCEL and (stop := reported_stop(state, payment)) is not None:
        # A reorganisation may have undone the payment that made this one a duplicate.
        if stop.reason is StopReason.DUPLICATE and (paid := paid_for(state, payment)) is not None:
            raise already_paid(state, paid, "this retry was dropped")
        check_no_equal_rival(state, payment)
        if is_perhaps_paid(payment):
            raise perhaps_paid(explain_stop(stop))
        error = stop_error(stop, consequence(state, payment))
        if payment.record.key and _needs_a_new_key(payment, stop.reason):
            error.facts = {**error.facts, "retry_replaces": payment.short_id}
        raise error
    own = state.attempt(txid)
    if (
        role is not Role.PAY
        and own is not None
        and own.stop is not None
        and state.status(payment) is not Status.CANCELLED
    ):
        unchanged = "the original payment is unchanged, and can still be mined"
        is_outbid = own.stop.reason is StopReason.REJECTED and any(a.has_evidence for a in payment.paying)
        raise stop_error(own.stop, f"{unchanged}; {PAYEE_HAS_SPENT}" if is_outbid else unchanged)


def _needs_a_new_key(payment: Payment, reason: StopReason) -> bool:
    """Return True if asking again makes sense, and the key would only repeat this result. An intent renews a key."""
    lacks_intent = any("policy-intent" in refusal_codes(attempt) for attempt in payment.attempts[-1:])
    return reason in (StopReason.REFUSED, StopReason.EXPIRED) and not lacks_intent


def _check_channel(state: PaymentState, payment: Payment, role: Role) -> None:
    if role is Role.CANCEL and state.has_paid(payment):
        raise already_paid(state, payment, "it cannot be cancelled", lead="too late: ")
    if role is not Role.CANCEL and state.status(payment) in (Status.WITHDRAWN, Status.FAILED):
        raise channel_failure(payment)


def consequence(state: PaymentState, payment: Payment) -> str:
    """Return what a stop means for the payees."""
    if state.is_in_doubt(payment):
        return IN_DOUBT
    if (rival := state.equal_rival(payment)) is not None:
        return explain_equal_rival(rival)
    if state.is_final(payment):
        return "nothing was paid"
    if any(state.graph.lacks_inputs(attempt.txid) for attempt in payment.paying):
        return "check `assent history` before you pay again"
    retry = "if you pay the same again, only one of the two can be mined"
    offered = (a for a in payment.paying if a.was_offered and not state.graph.rivals(a.txid))
    if any(a.stop is None or a.stop.reason is not StopReason.REJECTED for a in offered):
        return f"it may have reached the network and can still be mined, so do not pay another way; {retry}"
    if payment.stop is not None and payment.stop.reason is StopReason.REJECTED:
        return f"this client has paid nothing so far, and {retry}; check `assent payments` for other clients' payments"
    return f"nothing was paid so far, and {retry}"


def still_open(state: PaymentState, payment: Payment) -> ClusterError:
    """Return the error for a wait that ends before the instruction's transaction is on the network."""
    if (channel := payment.channel) is not None:
        text = f"payment {payment.short_id} is pending: {explain_channel(channel, payment.stop)}"
        if channel.progress == UNDECIDED and payment.stop is None:
            return Waiting(text, code="awaiting-approval")
        return Waiting(text, code="payment-pending")
    if (carrier := state.carrier(payment)).is_waiting:
        return Waiting(f"the payment is queued: {explain_queued(carrier)}", code="payment-queued")
    if state.needs_intent(payment):
        return Waiting(f"the payment waits: {NEEDS_INTENT}", code="intent-needed")
    if state.to_request(payment) is not None:
        return Waiting("the payment is not signed yet", code="awaiting-approval")
    if state.is_outranked(carrier):
        text = "a rescue spends the payment's coins, and either can be mined; do not pay another way yet"
        return ChainError(text, code="broadcast-uncertain")
    if state.best(payment) is not None:
        text = "the payment is signed, but may not have reached the network"
        if state.awaits_replacement(payment):
            text += f"; {PAYEE_HAS_SPENT}"
        return ChainError(text, code="broadcast-uncertain")
    return ChainError("the payment's coins were replaced, and it has no others yet", code="payment-queued")
