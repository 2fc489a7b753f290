"""The state machine of payments: a pure function of their records, broadcast evidence, the chain and the time.

A payment expires at its deadline only if no viable attempt was ever broadcast. If our own payment displaces its
attempt, it is drafted again at the same rate. It fails with `conflict` if anything else does, or if the user chose
its coins, and with `duplicate` if the payment that it replaces is mined after all.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from assent._client.payment_state.rules.facts import PaymentFacts
from assent._client.payment_state.rules.invoices import lockup_failure
from assent._client.payment_state.rules.model import HOLDING, OPEN, Attempt, Payment
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import PaymentKind, Role, StopReason, StopRecord
from taproot import OWN_INDEXES

__all__ = ["PaymentState"]

_REFUND_GRACE_BLOCKS = 144
"""A refund may be signed long before its timeout. It does not expire until this many blocks after that."""

_NO_RIVAL = (
    "its coins no longer exist: their transaction was replaced or left the chain, or they were spent in a block "
    "that the chain backend has pruned, in which case the payee may have been paid"
)


@dataclass(frozen=True)
class PaymentState(PaymentFacts):
    """A wallet's payments at one moment, with the status of each and the step that it needs next."""

    def to_draft(self, payment: Payment) -> bool:
        """Return True if a queued payment needs its first transaction, or a place in a batch."""
        is_due = self.graph.is_current and payment.is_waiting and not self.is_in_doubt(payment)
        return is_due and self.due_stop(payment) is None

    def to_redraft(self, payment: Payment) -> Attempt | None:
        """Return the attempt that is outdated or that our own transaction displaced, if it can be drafted again now."""
        return None if self.needs_intent(payment) else self._displaced(payment)

    def needs_intent(self, payment: Payment) -> bool:
        """Return True if a displaced attempt had an intent, and its next draft waits for a new one."""
        displaced = self._displaced(payment)
        return displaced is not None and displaced.intent is not None and payment.next_intent is None

    def _displaced(self, payment: Payment) -> Attempt | None:
        if not self.graph.is_current or self.status(payment) not in HOLDING:
            return None
        if self.wanted(payment) and not self._is_outdated(payment):
            return None
        if self.is_in_doubt(payment) and not (payment.stop and self.exposed(payment)):
            return None
        if payment.stop is not None and payment.attempts[-1].stop is not None:
            return None  # the latest cancellation failed, so the owner decides what happens next
        displaced = next(reversed(self.intended(payment)), None)
        is_due = displaced is not None and self.now_ms < displaced.deadline_ms
        return displaced if is_due and self.due_stop(payment) is None else None

    def _is_outdated(self, payment: Payment) -> bool:
        """Return True if a stored, unsigned transaction has distant change, which the nodes judge as a payment."""
        wanted = self.wanted(payment)
        if len(wanted) != 1 or wanted[0].raw or payment.has_given_inputs or payment.is_funding:
            return False
        record = wanted[0].record
        return record.instruction is not None and (record.change_index or 0) >= OWN_INDEXES

    def to_request(self, payment: Payment) -> Attempt | None:
        """Return the attempt that needs a signature, or None."""
        if self.status(payment) not in HOLDING or self.due_stop(payment) is not None or payment.is_held:
            return None
        if self._is_outdated(payment):
            return None
        newest = next(reversed(self.wanted(payment)), None)
        if newest is not None and newest.record.role is Role.PAY and self.is_in_doubt(payment):
            return None
        return newest if newest is not None and not newest.raw and self.now_ms < newest.deadline_ms else None

    def to_broadcast(self, payment: Payment) -> Attempt | None:
        """Return the attempt that the network should have, or None."""
        if self.status(payment) not in HOLDING or self.due_stop(payment) is not None:
            return None
        signed = self.best(payment)
        if signed is None or self.is_outranked(payment):
            return None
        if self.is_in_doubt(payment) and signed.pays and not self.exposed(payment):
            return None  # a later copy may have withdrawn it
        is_early = payment.record.kind is PaymentKind.REFUND and self.graph.height < signed.locktime
        return None if is_early else signed

    def is_outranked(self, payment: Payment) -> bool:
        """Return True if a later rescue, which is still open, spends a coin of the payment's signed attempt."""
        signed = self.best(payment)
        if signed is None or not self._rescues:
            return False
        is_rescue, own = payment.record.kind is PaymentKind.RESCUE, [a.txid for a in payment.attempts]
        return any(
            self.graph.conflicting(signed.txid, attempt.inputs)
            for rescue in self._rescues
            for attempt in self.wanted(rescue)
            if attempt.number > signed.number or (rescue.number > payment.number and not is_rescue)
            # A rescue of a payment's change must not hold back its cancellation.
            if self.graph.pending(attempt.txid).isdisjoint(own)
        )

    @cached_property
    def _rescues(self) -> list[Payment]:
        rescues = (payment for payment in self.payments.values() if payment.record.kind is PaymentKind.RESCUE)
        return [payment for payment in rescues if self.status(payment) in OPEN]

    def to_close(self) -> list[bytes]:
        """Return the ids of the open requests whose signature is no longer wanted."""
        return [request_id for payment in self.driven for request_id in self.unwanted_requests(payment)]

    def unwanted_requests(self, payment: Payment) -> list[bytes]:
        """Return the part of `to_close` that belongs to one payment."""
        return [
            request.id
            for attempt in payment.attempts
            if (request := attempt.request or attempt.leftover) is not None
            and request.expires_ms > self.now_ms
            and (attempt.raw or attempt not in self.intended(payment) or self.status(payment) not in HOLDING)
        ]

    def due_stop(self, payment: Payment) -> StopRecord | None:
        """Return the failure that must be recorded for a payment, or for one of its attempts, or None."""
        if payment not in self._due_stops:
            # A batch passes its stop on to its members.
            self._due_stops[payment] = (
                None if payment.batch_id or payment.channel else find_stop(self, payment)
            )
        return self._due_stops[payment]

    @cached_property
    def _due_stops(self) -> dict[Payment, StopRecord | None]:
        return {}  # unlike a field, this is not shared with a copy for a later time


# The state machine's rules for when a payment or an attempt has failed. This module does no I/O.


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
