"""Broadcasts signed attempts, parents first, and stores the evidence. This needs no key."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace

from assent._client.events import Broadcast
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Attempt, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.events import BroadcastFailed, RebroadcastFailed
from assent._client.payments.wording import shown_txid
from assent._client.state import SyncedWallet, backend_unreachable
from chain.source import ChainFault, NoEvidence, NotTaken
from cluster.errors import ChainError
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.payments import PaymentKind, StopReason, StopRecord
from taproot import OutPoint

__all__ = ["Broadcaster", "forget_evicted", "state_version"]

_QUICK_S = 10.0
"""How long a command that only shows the wallet spends on rebroadcasts."""

_MAX_FAILURES = 3
"""After so many failed broadcasts, each of which may take half a minute, a paying command leaves the rest for later."""


class Broadcaster:
    """One round of broadcasts, in which no transaction is sent twice.

    With `force`, send even what the same backend has accepted since the last block. Without `patient`, wait only
    briefly for evidence. `reported` has the txids for which this round has reported a `Broadcast`. `loaded` is a
    refreshed state with the `state_version` from before it was loaded, and saves loading another.
    """

    def __init__(
        self,
        wallet: SyncedWallet,
        *,
        force: bool = False,
        patient: bool = True,
        loaded: tuple[object, PaymentState] | None = None,
    ) -> None:
        self._wallet, self._ledger, self._force, self._patient = wallet, wallet.ledger, force, patient
        self.reported: set[bytes] = set()
        self._results: dict[bytes, ChainError | None] = {}
        self._refreshed = loaded

    def resend_all(self, skip: Collection[bytes] = ()) -> None:
        """Broadcast every open payment, except those with the ids `skip` and those that another process is driving."""
        wallet, state = self._wallet, self._ledger.state()
        deadline = time.monotonic() + _QUICK_S
        for payment in state.holders():
            attempt = state.to_broadcast(payment)
            failures = sum(error is not None for error in self._results.values())
            if wallet.source is None or (
                failures >= _MAX_FAILURES if self._patient else time.monotonic() > deadline
            ):
                return
            if attempt is None or payment.id in skip or not self._is_due(attempt):
                continue
            if wallet.locks.is_driven_elsewhere(payment.id):
                continue
            try:
                self._with_parents(state, payment, attempt, is_own=False)
            except ChainError as error:
                wallet.progress(BroadcastFailed(payment.short_id, str(error)))

    def broadcast(self, payment_id: bytes, state: PaymentState | None = None) -> None:
        """Broadcast a payment's signed attempt, if it has one. `state` may be outdated, and saves loading one.

        If the very first broadcast is rejected, the attempt is stopped. That is safe even if the backend lied, because
        a retry conflicts with it.

        Raises:
            ChainError: the attempt can still be mined, but there is no evidence that the network has it.
        """
        state = state or self._ledger.state(payment_id)
        payment = state.payments[payment_id]
        if (attempt := state.to_broadcast(payment)) is not None and self._is_due(attempt):
            self._with_parents(state, payment, attempt, is_own=True)

    def _is_due(self, attempt: Attempt) -> bool:
        return self._force or not attempt.has_evidence or attempt.checked != self._wallet.backend_and_tip

    def _with_parents(self, state: PaymentState, payment: Payment, attempt: Attempt, *, is_own: bool) -> None:
        ancestors = state.graph.pending(attempt.txid) - {attempt.txid}
        for txid in sorted(ancestors, key=lambda txid: len(state.graph.pending(txid))):
            owner, parent = state.owner(txid), state.attempt(txid)
            if owner is None or parent is None:
                self._send_deposit(txid)
            elif not self._is_due(parent):
                continue
            elif (
                error := self._send(owner.id, txid, is_own=is_own)
            ) is not None and not attempt.has_evidence:
                # Sending the child would only get it rejected as an orphan.
                raise self._uncertain(
                    attempt, "is signed, but spends the change of a payment that is in doubt", error
                )
        if (error := self._send(payment.id, attempt.txid, is_own=is_own)) is not None:
            raise error

    def _send_deposit(self, txid: bytes) -> None:
        """Resend a parent that a reorg has removed from the chain. If that fails, so does its child."""
        raw, source = self._wallet.book.raw(txid), self._wallet.source
        if raw and source is not None and txid not in self._results:
            self._results[txid] = None
            with suppress(ChainFault):
                source.offer(raw)

    def _send(self, payment_id: bytes, txid: bytes, *, is_own: bool) -> ChainError | None:
        if txid not in self._results:
            attempt = self._begin(payment_id, txid)
            self._results[txid] = (
                None if attempt is None else self._submit(payment_id, attempt, is_own=is_own)
            )
        return self._results[txid]

    def _begin(self, payment_id: bytes, txid: bytes) -> Attempt | None:
        """Return the attempt if it must still be sent. The client's lock orders this against a concurrent stop."""
        with self._ledger.locked():
            state = self._current_state(payment_id)
            attempt = state.to_broadcast(state.payments[payment_id])
            if attempt is None or attempt.txid != txid or not self._is_due(attempt):
                return None
            if not attempt.was_offered and state.graph.is_current:
                # Store first: from here on the transaction may be on the network, even if this process dies.
                self._ledger.index.store_offered(txid, was_offered=True)
            return attempt if state.graph.is_current or self._wallet.source is None else None

    def _current_state(self, payment_id: bytes) -> PaymentState:
        """Return a state that is current for this payment. Load all payments only if the records or the chain changed.

        Each broadcast stores evidence, so loading them every time would make a round quadratic.
        """
        ledger, version = self._ledger, state_version(self._ledger)
        if self._refreshed is not None and self._refreshed[0] == version:
            state, stored = self._refreshed[1], ledger.index.load(payment_id)
            if stored is not None and payment_id in state.payments:
                payment = replace(state.payments[payment_id], attempts=stored.attempts)
                state = replace(
                    state, payments={**state.payments, payment_id: payment}, now_ms=ledger.now_ms()
                )
                if state.due_stop(payment) is None:
                    return state
        self._refreshed = version, refresh(ledger, payment_id)
        return self._refreshed[1]

    def _submit(self, payment_id: bytes, attempt: Attempt, *, is_own: bool) -> ChainError | None:
        wallet, source = self._wallet, self._wallet.source
        if source is None:
            return self._unreachable(attempt, backend_unreachable(wallet.trouble))
        # Another payment that already lacked evidence must not hold up every command for half a minute.
        is_patient = self._patient and (is_own or attempt.has_evidence or not attempt.was_offered)
        send: Callable[[bytes], None] = source.send if is_patient else source.offer
        try:
            send(attempt.raw)
        except (NotTaken, NoEvidence) as fault:
            return self._not_accepted(payment_id, attempt, fault)
        except ChainFault as fault:  # no backend received it
            self._ledger.index.store_offered(attempt.txid, was_offered=attempt.was_offered)
            return self._unreachable(attempt, fault)
        self._ledger.index.store_evidence(attempt.txid, wallet.backend_and_tip, has_evidence=True)
        if not attempt.has_evidence:
            payment = self._ledger.index.load(payment_id)
            if payment is not None and payment.record.kind is PaymentKind.RESCUE:
                forget_evicted(self._ledger, attempt.inputs)
            self.reported.add(attempt.txid)
            wallet.progress(Broadcast(shown_txid(attempt.txid)))
        return None

    def _not_accepted(self, payment_id: bytes, attempt: Attempt, fault: ChainFault) -> ChainError | None:
        ledger = self._ledger
        ledger.index.store_evidence(attempt.txid, self._wallet.backend_and_tip, has_evidence=False)
        self._wallet.sync()  # a new block may have the transaction, or a conflicting one
        with ledger.locked():
            state = ledger.state(payment_id)
            payment = state.payments[payment_id]
            current = state.best(payment)
            if current is None or current.txid != attempt.txid or current.has_evidence:
                return None
            # One backend must not be able to stop a rescue, whose transaction the user can broadcast elsewhere,
            # or a funding, whose coins the members let nothing else spend.
            is_kept = payment.record.kind is PaymentKind.RESCUE or payment.is_funding
            if isinstance(fault, NotTaken) and not attempt.was_offered and not is_kept:
                detail = str(fault)[:MAX_NOTE_CHARS]
                ledger.append(
                    [StopRecord(state.now_ms, payment_id, attempt.txid, StopReason.REJECTED, detail)]
                )
                refresh(ledger)
                return None
        if attempt.was_broadcast:
            return self._uncertain(attempt, "was sent earlier, but may no longer be on the network", fault)
        return self._uncertain(attempt, "is signed, but may not have reached the network", fault)

    def _unreachable(self, attempt: Attempt, fault: Exception) -> ChainError | None:
        if attempt.has_evidence:
            if self._wallet.source is not None or (self._force and self._wallet.trouble):
                self._wallet.progress(RebroadcastFailed(str(fault)))
            return None
        if attempt.was_offered:
            return self._uncertain(attempt, "is signed, but may not have reached the network", fault)
        return ChainError(f"the payment is signed, but sending it failed: {fault}", code="not-broadcast")

    def _uncertain(self, attempt: Attempt, status: str, fault: Exception) -> ChainError:
        payment = self._ledger.index.load(attempt.record.payments[0])
        is_funding = payment is not None and payment.is_funding
        advice = "a funding is sent again until it is mined" if is_funding else "`assent bump` raises the fee"
        return ChainError(
            f"{shown_txid(attempt.txid)} {status}: {fault}. It can still be mined, so do not pay another way; {advice}",
            code="broadcast-uncertain",
        )


def forget_evicted(ledger: Ledger, inputs: frozenset[OutPoint]) -> None:
    """Store that the payments which a rescue with these inputs has outbid are no longer in the mempool."""
    state = ledger.state()
    for payment in filter(state.is_outranked, state.holders()):
        for attempt in state.wanted(payment):
            if attempt.has_evidence and state.graph.conflicting(attempt.txid, inputs):
                ledger.index.store_evidence(attempt.txid, attempt.checked, has_evidence=False)


def state_version(ledger: Ledger) -> object:
    """Return a value that changes with whatever can keep a signed attempt from being broadcast."""
    height = ledger.book.height
    return ledger.stops_and_attempts, ledger.tip, height, ledger.book.hash_at(height)
