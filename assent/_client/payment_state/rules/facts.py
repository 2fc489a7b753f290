"""What the records and the chain say about payments: their statuses, attempts and coins. This module does no I/O.

A payment's attempts are the transactions that pay, bump or cancel it. A stop ends a payment or an attempt for good,
and only a cancellation may follow it. An attempt is viable while its inputs exist, no block conflicts with it and it
is not stopped. It is dead once a conflicting transaction has 6 confirmations. The first status that fits applies:

- `confirmed`: a paying attempt is in a block, even after a stop.
- `cancelled`: after `cancel`, blocks conflict with all paying attempts.
- `cancelling`: after `cancel`, a cancellation or a broadcast attempt is viable.
- `withdrawn`: after `withdraw`, or any other `cancel`.
- `failed`: after any other stop.
- `broadcast`: the newest viable signed attempt has evidence of its broadcast.
- `signed`: it has none.
- `awaiting_approval`: a viable attempt is unsigned.
- `queued`: there is no attempt yet, or none is viable.

The last four are open, and a reorg can reopen a payment that has no stop. They and `cancelling` reserve coins. A
result is final at 6 confirmations, or after a stop once every paying attempt is dead.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from assent._client.payment_state.rules.graph import TxGraph
from assent._client.payment_state.rules.invoices import (
    channel_stage,
    channel_status,
    invoice_stage,
    is_channel_final,
    is_swap_final,
)
from assent._client.payment_state.rules.model import (
    FINAL_DEPTH,
    HOLDING,
    Attempt,
    InvoiceStage,
    Payment,
    Status,
)
from cluster.protocol.records.client.payments import PaymentKind, StopReason
from taproot import OutPoint

__all__ = ["PaymentFacts"]


@dataclass(frozen=True)
class PaymentFacts:
    """A wallet's payments at one moment, with the status of each.

    `payments` holds, by id and oldest first, every payment whose result is not final, and those that they depend on.
    """

    payments: Mapping[bytes, Payment]
    graph: TxGraph
    now_ms: int
    # Neither depends on the time, so a copy for a later time shares them.
    _statuses: dict[Payment, Status] = field(default_factory=dict, repr=False, compare=False)
    _viable: dict[bytes, bool] = field(default_factory=dict, repr=False, compare=False)

    # Status.

    def status(self, payment: Payment) -> Status:
        """Return a payment's status."""
        if payment not in self._statuses:
            self._statuses[payment] = self._status(payment)
        return self._statuses[payment]

    def is_in_doubt(self, payment: Payment) -> bool:
        """Return True for a held payment: a later copy of this client may have paid it, and only its owner can tell."""
        if not self.carrier(payment).is_doubted:
            return False
        if payment.channel is not None:
            return payment.channel.request is None  # the members prove the result of a request
        is_mined = any(self.graph.confirmations(attempt.txid) for attempt in payment.attempts)
        return not (
            is_mined or payment.settled or any(map(self.has_paid, self.line(payment, same_bill=True)))
        )

    def _status(self, payment: Payment) -> Status:
        if payment.stop is not None and self.is_in_doubt(payment):
            return Status.CANCELLING
        if payment.channel is not None:
            return channel_status(payment.channel, payment.stop)
        if self.confirmations(payment):
            return Status.FAILED if self.stage(payment) is InvoiceStage.REFUNDED else Status.CONFIRMED
        if payment.stop is not None:
            return self._stopped_status(payment, payment.stop.reason)
        if (signed := self.best(payment)) is not None:
            return Status.BROADCAST if signed.has_evidence else Status.SIGNED
        return Status.AWAITING_APPROVAL if self.wanted(payment) else Status.QUEUED

    def _stopped_status(self, payment: Payment, reason: StopReason) -> Status:
        if reason is not StopReason.CANCEL:
            return Status.WITHDRAWN if reason is StopReason.WITHDRAW else Status.FAILED
        if self._is_settled(payment) or all(self.graph.rivals(attempt.txid) for attempt in payment.paying):
            return Status.CANCELLED
        return Status.CANCELLING if self.wanted(payment) or self.exposed(payment) else Status.WITHDRAWN

    def confirmations(self, payment: Payment) -> int:
        """Return the confirmations of the attempt that paid a payment, or 0 if none is in a block."""
        return max((self.graph.confirmations(attempt.txid) for attempt in payment.paying), default=0)

    def stage(self, payment: Payment) -> InvoiceStage | None:
        """Return how far the payment of an invoice has come, or None for any other payment."""
        if payment.record.kind is not PaymentKind.INVOICE:
            return None
        if payment.channel is not None:
            return channel_stage(payment.channel)
        if self.confirmations(payment):
            return invoice_stage(payment, self.graph.height)
        if payment.stop is not None or not any(attempt.was_broadcast for attempt in self.wanted(payment)):
            return InvoiceStage.UNFUNDED
        is_paid = any(lockup.preimage for lockup in payment.lockups)
        return InvoiceStage.PAID if is_paid else InvoiceStage.LOCKUP_BROADCAST

    def has_paid(self, payment: Payment) -> bool:
        """Return True if a payment's coins have left in a block, and no final refund has brought them back."""
        if payment.channel is not None:
            return bool(payment.channel.preimage)
        is_back = self.stage(payment) is InvoiceStage.REFUNDED and self.is_final(payment)
        return bool(self.confirmations(payment)) and not is_back

    def is_final(self, payment: Payment) -> bool:
        """Return True if a payment's result, paid or unpaid, can no longer change.

        An unpaid retry is not final before the payment that it names, which may still pay the same bill.
        """
        return self._has_result(payment) and payment.id not in self._undecided_retries

    @cached_property
    def _undecided_retries(self) -> set[bytes]:
        undecided = set[bytes]()
        for payment in self.payments.values():  # oldest first
            earlier = self.payments.get(payment.record.replaces)
            if earlier is None or not (payment.record.is_named_retry or payment.members):
                continue
            is_decided = self.confirmations(payment) or self._is_settled(payment)
            if not is_decided and (earlier.id in undecided or not self._has_result(earlier)):
                undecided.add(payment.id)
        return undecided

    def _has_result(self, payment: Payment) -> bool:
        if self.is_in_doubt(payment):
            return False
        if payment.channel is not None:
            return is_channel_final(payment.channel, payment.stop)
        if confirmations := self.confirmations(payment):
            is_invoice = payment.record.kind is PaymentKind.INVOICE
            is_deep = confirmations >= FINAL_DEPTH or self._is_settled(payment)
            return is_deep and (not is_invoice or is_swap_final(payment, self.graph.height))
        if self._is_settled(payment):
            return True
        return payment.stop is not None and all(
            self.graph.is_dead(attempt.txid) for attempt in payment.paying
        )

    def _is_settled(self, payment: Payment) -> bool:
        """Return True if the recorded final result holds. A rescan, or a backend that is behind, does not undo it."""
        if payment.settled is None:
            return False
        if not payment.settled.txid:
            return not self.confirmations(payment)
        paying = self.graph.txs.get(payment.settled.txid)
        return paying is not None and paying.height == payment.settled.height

    def line(self, payment: Payment, *, same_bill: bool = False) -> list[Payment]:
        """Return a payment, followed by the payments that it replaces, directly or not.

        With `same_bill`, and from a named retry on, the equal payments of other bills are left out.
        """
        line = {payment.id: payment}
        while (earlier := self.payments.get(payment.record.replaces)) is not None and earlier.id not in line:
            same_bill |= payment.record.is_named_retry
            if same_bill and payment.is_own_bill:
                break
            line[earlier.id] = payment = earlier
        return list(line.values())

    def equal_rival(self, payment: Payment) -> Payment | None:
        """Return a mined payment from elsewhere that pays the same, from a coin of this one or of one that it retries.

        Keys belong to one client, so nothing tells whether it paid the same bill.
        """
        line = self.line(payment, same_bill=True)
        for earlier in () if any(map(self.has_paid, line)) else line:
            for txid in sorted({rival for a in earlier.paying for rival in self.graph.rivals(a.txid)}):
                owner, mined = self.owner(txid), self.attempt(txid)
                if owner and mined and owner.is_imported and earlier.is_within(mined.record.outputs):
                    return owner
        return None

    def owner(self, txid: bytes) -> Payment | None:
        """Return the payment that has an attempt with this txid, or None."""
        return self._owners.get(txid)

    def attempt(self, txid: bytes) -> Attempt | None:
        """Return the attempt with this txid, or None."""
        owner = self.owner(txid)
        return None if owner is None else next(attempt for attempt in owner.attempts if attempt.txid == txid)

    @cached_property
    def _owners(self) -> Mapping[bytes, Payment]:
        return {attempt.txid: payment for payment in self.driven for attempt in payment.attempts}

    @cached_property
    def driven(self) -> list[Payment]:
        """All payments except the members of batches and those through channels, oldest first."""
        return [
            payment for payment in self.payments.values() if not payment.batch_id and payment.channel is None
        ]

    def carrier(self, payment: Payment) -> Payment:
        """Return the batch that pays a member, and any other payment itself."""
        return self.payments.get(payment.batch_id, payment)

    # Attempts.

    def intended(self, payment: Payment) -> list[Attempt]:
        """Return the attempts that the owner still wants mined. After a stop, these can only be cancellations."""
        live = [attempt for attempt in payment.attempts if attempt.stop is None]
        if payment.stop is None:
            return live
        return [attempt for attempt in live if not attempt.pays]

    def wanted(self, payment: Payment) -> list[Attempt]:
        """Return a payment's intended attempts that are unconfirmed and can be mined, oldest first."""
        return [attempt for attempt in self.intended(payment) if self._is_viable(attempt)]

    def best(self, payment: Payment) -> Attempt | None:
        """Return the newest wanted attempt that is signed. This is the one that should be in the mempool."""
        return next((attempt for attempt in reversed(self.wanted(payment)) if attempt.raw), None)

    def exposed(self, payment: Payment) -> list[Attempt]:
        """Return the paying attempts that can be mined and that a chain backend may have accepted, oldest first."""
        offered = (attempt for attempt in payment.paying if attempt.was_offered and attempt.stop is None)
        return [attempt for attempt in offered if self._is_viable(attempt)]

    def awaits_replacement(self, payment: Payment) -> bool:
        """Return True if a bump or cancellation was sent and never seen, while an earlier attempt has evidence."""
        best = self.best(payment)
        is_unseen = best is not None and best.was_offered and not best.was_broadcast
        return is_unseen and any(attempt.has_evidence for attempt in self.exposed(payment))

    def standing(self, payment: Payment) -> Attempt | None:
        """Return a payment's unconfirmed transaction that the balance counts, and that a replacement must outbid."""
        if self.status(payment) not in HOLDING:
            return None
        return self.best(payment) or next(reversed(self.exposed(payment)), None)

    def paying_txid(self, payment: Payment) -> bytes:
        """Return the txid of the attempt that paid, or else of the one most likely to; empty bytes if there is none."""
        mined = next((a for a in payment.paying if self.graph.confirmations(a.txid)), None)
        standing = self.standing(payment)
        attempt = mined or (standing if standing and standing.pays else next(reversed(payment.paying), None))
        return b"" if attempt is None else attempt.txid

    def guards(self, payment: Payment, *, same_bill: bool = False) -> list[Attempt]:
        """Return the attempts with which a new attempt must conflict, so that the payees are paid at most once."""
        return self._minable(self.line(payment, same_bill=same_bill))

    def lockup_guards(self, payment_hash: bytes) -> list[Attempt]:
        """Return the earlier lockups of an invoice with which a new one must conflict, whichever payment made them."""
        invoices = (p for p in self.payments.values() if p.record.kind is PaymentKind.INVOICE)
        return self._minable([payment for payment in invoices if payment.record.reference == payment_hash])

    def _minable(self, payments: list[Payment]) -> list[Attempt]:
        attempts = (
            attempt for payment in payments if not self.is_final(payment) for attempt in payment.paying
        )
        return [attempt for attempt in attempts if not self.graph.is_dead(attempt.txid)]

    def will_exist(self, txid: bytes) -> bool:
        """Return True if the outputs of a transaction are confirmed, or if we expect them to be."""
        if self.graph.rivals(txid) or self.graph.lacks_inputs(txid):
            return False
        return all(map(self._is_chosen, self.graph.pending(txid)))

    def _is_viable(self, attempt: Attempt) -> bool:
        txid, graph = attempt.txid, self.graph
        if txid not in self._viable:
            can_be_mined = (
                bool(graph.pending(txid)) and not graph.rivals(txid) and not graph.lacks_inputs(txid)
            )
            self._viable[txid] = can_be_mined and all(
                self._is_chosen(parent) or self._outlives_stop(txid, parent)
                for parent in graph.pending(txid) - {txid}
            )
        return self._viable[txid]

    def _outlives_stop(self, txid: bytes, parent: bytes) -> bool:
        """Return True for a rescue whose ancestor was sent and then stopped. Only a block decides about that."""
        owner, payer, sent = self.owner(txid), self.owner(parent), self.attempt(parent)
        is_rescue = owner is not None and owner.record.kind is PaymentKind.RESCUE
        return is_rescue and bool(payer and payer.stop and sent and sent.was_offered)

    def _is_chosen(self, txid: bytes) -> bool:
        """Return False for an attempt that is unsigned, stopped, or outbid by a newer signed attempt."""
        payment = self.owner(txid)
        if payment is None:
            return True
        is_decided = self.confirmations(payment) or all(self.graph.rivals(a.txid) for a in payment.paying)
        if payment.stop is not None and is_decided:
            return False  # its cancellation is not broadcast any more
        signed = [attempt.txid for attempt in self.intended(payment) if attempt.raw]
        return next((other for other in reversed(signed) if not self.graph.rivals(other)), None) == txid

    # Coins.

    def holders(self) -> Iterator[Payment]:
        """Yield the payments that are open or being cancelled, oldest first. A batch stands for its members."""
        return (payment for payment in self.driven if self.status(payment) in HOLDING)

    @cached_property
    def reserved(self) -> Mapping[OutPoint, list[Payment]]:
        """The payments that reserve each coin. A coin has more than one only after a reorg or a rescue."""
        reserved: dict[OutPoint, list[Payment]] = {}
        for payment in self.holders():
            attempts = (*self.wanted(payment), *self.exposed(payment))
            for outpoint in {outpoint for attempt in attempts for outpoint in attempt.inputs}:
                reserved.setdefault(outpoint, []).append(payment)
        return reserved

    @cached_property
    def change_indexes(self) -> set[int | None]:
        """The indexes of the change addresses that attempts use."""
        return {attempt.record.change_index for payment in self.driven for attempt in payment.attempts}
