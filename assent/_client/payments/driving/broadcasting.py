"""Broadcasts signed attempts, parents first, and stores the evidence. This needs no key."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from assent._client.events import Broadcast
from assent._client.keeping import NotKept, is_kept, keep, must_keep
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.events import BroadcastFailed, RebroadcastFailed
from assent._client.payments.wording import PAYEE_HAS_SPENT, shown_txid
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from chain.source import ChainFault, NoEvidence, NotTaken, Sender
from cluster.errors import ChainError, ClusterError
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import PaymentKind, StopReason, StopRecord
from taproot import OutPoint

if TYPE_CHECKING:
    from assent._client.payments.results.unkept import Resendable

__all__ = ["Broadcaster", "FirstBroadcasts", "forget_evicted", "state_version"]

_QUICK_S = 10.0
"""How long a command that only shows the wallet spends on rebroadcasts."""

_MAX_FAILURES = 3
"""After so many failed broadcasts, each of which may take half a minute, a paying command leaves the rest for later."""


_Signed = tuple[Payment, Attempt]


class FirstBroadcasts:
    """Holds back a transaction until the state store has its signature, or a new writer would call it withdrawn."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._resendable: Resendable | None = None
        self._heights: dict[tuple[bytes, bytes], int] = {}
        """The height at which each attempt was first seen signed. A busy log's head is never confirmed."""

    def needs_store(self, payment: Payment, signed: Attempt) -> bool:
        """Return True unless an attempt is urgent or was sent before, or the client has no store."""
        party = self._ledger.party
        was_sent = signed.was_offered and signed.has_evidence
        if party is None or payment.is_urgent(signed) or was_sent or not must_keep(party.datadir):
            return False
        if not signed.was_offered:
            return True
        if self._resendable is None:
            from assent._client.payments.results.unkept import Resendable

            self._resendable = Resendable(self._ledger, party)
        return not self._resendable.has(signed)

    def allows(self, payment: Payment, signed: Attempt) -> bool:
        """Return True if an attempt may be sent now. Start the upload of its signature, without waiting."""
        party, needs_store = self._ledger.party, self.needs_store(payment, signed)
        if party is None or not (needs_store or payment.is_urgent(signed)):
            return True
        if (key := (payment.id, signed.txid)) not in self._heights:
            self._heights[key] = self._ledger.revision
        return is_kept(party.datadir, self._heights[key]) or not needs_store

    def forget_ended(self, state: PaymentState) -> None:
        """Forget the payments that `state` does not have."""
        self._heights = {key: height for key, height in self._heights.items() if key[0] in state.payments}


class Broadcaster:
    """One round of broadcasts, in which no transaction is sent twice.

    With `force`, send even what the same backend has accepted since the last block. Without `patient`, send many
    transactions together and wait only briefly for evidence. `reported` has the txids for which this round has
    reported a `Broadcast`. `loaded` is a refreshed state with the `state_version` from before it was loaded, and saves
    loading another. Only a patient round that `awaits_store` waits for what `firsts` holds back.
    With `is_own`, a command waits for the payments, so each gets all the time that it needs, or its error.

    If the very first broadcast is rejected for a cause that time does not cure, the attempt is stopped. That is
    safe even if the backend lied, because a retry conflicts with it.
    """

    def __init__(
        self,
        wallet: SyncedWallet,
        *,
        force: bool = False,
        patient: bool = True,
        loaded: tuple[object, PaymentState] | None = None,
        firsts: FirstBroadcasts | None = None,
        awaits_store: bool = True,
        is_own: bool = False,
    ) -> None:
        self._is_own = is_own
        self._firsts = firsts or FirstBroadcasts(wallet.ledger)
        self._awaits_store = patient and awaits_store
        self._wallet, self._ledger, self._force, self._patient = wallet, wallet.ledger, force, patient
        self.reported: set[bytes] = set()
        self._results: dict[bytes, ClusterError | None] = {}
        self._refreshed = loaded
        self._urgent: set[bytes] = set()
        """The txids that may go to any peer in the clear: attempts that race, and the ancestors that they need."""

    def resend_all(self, skip: Collection[bytes] = ()) -> None:
        """Broadcast every open payment, except those with the ids `skip` and those that another process is driving."""
        wallet, state = self._wallet, self._ledger.state()
        due = [
            payment
            for payment, _ in self._due(state, list(state.holders()))
            if payment.id not in skip and not wallet.locks.is_driven_elsewhere(payment.id)
        ]
        for payment, error in self.broadcast_many(state, due, _QUICK_S):
            if error is not None:
                wallet.progress(BroadcastFailed(payment.short_id, str(error)))

    def broadcast_many(
        self, state: PaymentState, payments: Sequence[Payment], limit_s: float
    ) -> Iterator[tuple[Payment, ClusterError | None]]:
        """Broadcast payments, and yield each one that was tried, with its error or None.

        After a ChainError the attempt can still be mined. After NotKept it was not sent, as the store lacks it.
        No more are sent once the backend is lost, or after `limit_s`. A patient round ends after a few failures.
        """
        due = self._due(state, payments)
        for payment, attempt in due:
            if payment.races(attempt):
                self._urgent |= {attempt.txid, *_ancestors(state, attempt)}
        # These go first and alone, since the others may stall, and their failures may end the round.
        due.sort(key=lambda signed: signed[1].txid not in self._urgent)
        urgent_count = sum(attempt.txid in self._urgent for _, attempt in due)
        deadline = time.monotonic() + limit_s
        for position, (payment, attempt) in enumerate(due):
            if attempt.txid not in self._results and not self._is_own:
                source = self._wallet.source
                if source is None or (position and self._is_over(deadline)):
                    continue
                if not self._patient:
                    alike = due[position:urgent_count] or due[position:]
                    group = dict(islice(self._ready(state, alike), source.offers_at_once))
                    self._send_together(group)
            try:
                self._with_parents(state, payment, attempt)
            except (ChainError, NotKept) as error:
                yield payment, error
            else:
                yield payment, None

    def _is_due(self, attempt: Attempt) -> bool:
        return self._force or not attempt.has_evidence or attempt.checked != self._wallet.backend_and_tip

    def _due(self, state: PaymentState, payments: Sequence[Payment]) -> list[_Signed]:
        signed = ((payment, state.to_broadcast(payment)) for payment in payments)
        return [(payment, attempt) for payment, attempt in signed if attempt and self._is_due(attempt)]

    def _is_over(self, deadline: float) -> bool:
        if self._patient:
            return sum(error is not None for error in self._results.values()) >= _MAX_FAILURES
        return time.monotonic() > deadline

    def _ready(self, state: PaymentState, due: Sequence[_Signed]) -> Iterator[tuple[bytes, bytes]]:
        """Yield the txid and the payment's id of each attempt or ancestor that can be sent now, parents first.

        One without evidence waits for its parents' results, because it could be rejected as an orphan.
        """
        listed = set[bytes]()
        for _, newest in due:
            is_in_doubt = False
            for txid in (*_ancestors(state, newest), newest.txid):
                owner, attempt = state.owner(txid), state.attempt(txid)
                if txid in listed or txid in self._results:
                    is_in_doubt |= txid in listed or self._results[txid] is not None
                elif owner is None or attempt is None or (is_in_doubt and not attempt.has_evidence):
                    break
                elif self._is_due(attempt):
                    is_in_doubt = True
                    listed.add(txid)
                    yield txid, owner.id

    def _with_parents(self, state: PaymentState, payment: Payment, attempt: Attempt) -> None:
        self._await_store(state, payment, attempt)
        for txid in _ancestors(state, attempt):
            owner, parent = state.owner(txid), state.attempt(txid)
            if owner is None or parent is None:
                self._send_deposit(txid)
            elif not self._is_due(parent):
                continue
            elif (error := self._send(owner.id, txid)) is not None and not attempt.has_evidence:
                if isinstance(error, NotKept) and payment.is_urgent(attempt):
                    continue  # the network probably has the parent already
                # Sending the child would only get it rejected as an orphan.
                raise self._uncertain(
                    attempt, "is signed, but spends the change of a payment that is in doubt", error
                )
        if (error := self._send(payment.id, attempt.txid)) is not None:
            raise error

    def _await_store(self, state: PaymentState, payment: Payment, attempt: Attempt) -> None:
        party = self._ledger.party
        if party is None or not self._awaits_store or self._firsts.allows(payment, attempt):
            return
        for txid in _ancestors(state, attempt):
            if (owner := state.owner(txid)) and (parent := state.attempt(txid)):
                self._firsts.allows(owner, parent)
        self._awaits_store = False  # after a failure, the round's other payments do not wait again
        with self._wallet.locks.released():
            party.enter()  # another process may have stored the signature
            keep(party)
        self._awaits_store = True

    def _send_deposit(self, txid: bytes) -> None:
        """Resend a parent that a reorg has removed from the chain. If that fails, so does its child."""
        raw, source = self._wallet.book.raw(txid), self._wallet.source
        if raw and source is not None and txid not in self._results:
            self._results[txid] = None
            with suppress(ChainFault):
                source.sender(is_urgent=txid in self._urgent).offer(raw)

    def _send(self, payment_id: bytes, txid: bytes) -> ClusterError | None:
        if txid not in self._results:
            self._send_together({txid: payment_id})
        return self._results[txid]

    def _send_together(self, owners: Mapping[bytes, bytes]) -> None:
        """Send attempts, given as their payments' ids by txid, and put the result of each in `_results`."""
        attempts = self._begin(owners) if owners else []
        self._results |= {txid: self._results.get(txid) for txid in owners}
        if not attempts:
            return
        if (source := self._wallet.source) is None:
            error = backend_unreachable(self._wallet.trouble)
            self._results |= {attempt.txid: self._unreachable(attempt, error) for attempt in attempts}
            return
        height = self._ledger.tip or 0
        faults: dict[Attempt, ChainFault | None] = {}
        for is_urgent in (True, False):
            if alike := [attempt for attempt in attempts if (attempt.txid in self._urgent) == is_urgent]:
                faults |= zip(alike, self._submit(source.sender(is_urgent=is_urgent), alike), strict=True)
        self._store_results(faults)
        unaccepted: dict[Attempt, ChainFault] = {}
        for attempt, fault in faults.items():
            if isinstance(fault, NotTaken | NoEvidence):
                unaccepted[attempt] = fault
            elif fault is not None:
                self._results[attempt.txid] = self._unreachable(attempt, fault)
            elif not attempt.has_evidence:
                self._report(owners[attempt.txid], attempt)
        if unaccepted:
            self._wallet.sync()  # a new block may have a transaction, or a conflicting one
            self._judge(owners, unaccepted, height)

    def _begin(self, owners: Mapping[bytes, bytes]) -> list[Attempt]:
        """Return the attempts that must still be sent. The client's lock orders this against a concurrent stop."""
        attempts: list[Attempt] = []
        new: list[bytes] = []
        with self._ledger.locked():
            for txid, payment_id in owners.items():
                state = self._current_state(payment_id)
                attempt = state.to_broadcast(state.payments[payment_id])
                if attempt is None or attempt.txid != txid or not self._is_due(attempt):
                    continue
                if not self._firsts.allows(state.payments[payment_id], attempt):
                    text = "the payment is signed, and is sent once the state store has confirmed that"
                    self._results[txid] = NotKept(text, code="store-pending")
                    continue
                if state.graph.is_current or self._wallet.source is None:
                    attempts.append(attempt)
                if state.graph.is_current and not attempt.was_offered:
                    new.append(txid)
            # Store first: from here on the transactions may be on the network, even if this process dies.
            with self._ledger.book.writing():
                for txid in new:
                    self._ledger.index.store_offered(txid, was_offered=True)
        return attempts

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

    def _submit(self, sender: Sender, attempts: Sequence[Attempt]) -> list[ChainFault | None]:
        if not self._patient:
            return sender.offer_many([attempt.raw for attempt in attempts])
        [attempt] = attempts
        # Another payment that already lacked evidence must not hold up every command for half a minute.
        send = (
            sender.send if self._is_own or attempt.has_evidence or not attempt.was_offered else sender.offer
        )
        try:
            send(attempt.raw)
        except ChainFault as fault:
            return [fault]
        return [None]

    def _store_results(self, faults: Mapping[Attempt, ChainFault | None]) -> None:
        index = self._ledger.index
        with self._ledger.book.writing():
            for attempt, fault in faults.items():
                if fault is None or isinstance(fault, NotTaken | NoEvidence):
                    index.store_evidence(
                        attempt.txid, self._wallet.backend_and_tip, has_evidence=fault is None
                    )
                else:  # no backend received it
                    index.store_offered(attempt.txid, was_offered=attempt.was_offered)

    def _report(self, payment_id: bytes, attempt: Attempt) -> None:
        payment = self._ledger.index.load(payment_id)
        if payment is not None and payment.record.kind is PaymentKind.RESCUE:
            forget_evicted(self._ledger, attempt.inputs)
        self.reported.add(attempt.txid)
        self._wallet.progress(Broadcast(shown_txid(attempt.txid)))

    def _judge(
        self, owners: Mapping[bytes, bytes], faults: Mapping[Attempt, ChainFault], height: int
    ) -> None:
        """Stop each attempt whose first broadcast, at `height`, was rejected for good. Note an error for the others."""
        from assent._client.payments.driving.rejections import is_stopped_by  # few commands need it

        ledger = self._ledger
        stops: list[StopRecord] = []
        with ledger.locked():
            state = ledger.state(*owners.values())
            for attempt, fault in faults.items():
                payment = state.payments[owners[attempt.txid]]
                current = state.best(payment)
                if current is None or current.txid != attempt.txid or current.has_evidence:
                    continue
                is_first_rejection = isinstance(fault, NotTaken) and not attempt.was_offered
                if is_first_rejection and is_stopped_by(state, payment, attempt, str(fault), height):
                    detail = str(fault)[:MAX_NOTE_CHARS]
                    stops.append(
                        StopRecord(state.now_ms, payment.id, attempt.txid, StopReason.REJECTED, detail)
                    )
                    continue
                if is_first_rejection:  # the backend may have lost a parent, so the next try sends those too
                    ledger.index.mark_unchecked(_ancestors(state, attempt))
                self._results[attempt.txid] = self._not_accepted(state, payment, attempt, fault)
            if stops:
                ledger.append(stops)
                refresh(ledger)

    def _not_accepted(
        self, state: PaymentState, payment: Payment, attempt: Attempt, fault: ChainFault
    ) -> ChainError:
        if attempt.was_broadcast:
            return self._uncertain(attempt, "was sent earlier, but may no longer be on the network", fault)
        advice = ""
        if state.awaits_replacement(payment):
            advice = PAYEE_HAS_SPENT
        elif isinstance(fault, NotTaken) and _ancestors(state, attempt):
            advice = "it spends an unconfirmed coin, and is sent again after the next block"
        return self._uncertain(attempt, "is signed, but may not have reached the network", fault, advice)

    def _unreachable(self, attempt: Attempt, fault: Exception) -> ChainError | None:
        if attempt.has_evidence:
            if self._wallet.source is not None or (self._force and self._wallet.trouble):
                self._wallet.progress(RebroadcastFailed(str(fault)))
            return None
        if attempt.was_offered:
            return self._uncertain(attempt, "is signed, but may not have reached the network", fault)
        return ChainError(f"the payment is signed, but sending it failed: {fault}", code="not-broadcast")

    def _uncertain(self, attempt: Attempt, status: str, fault: Exception, advice: str = "") -> ChainError:
        payment = self._ledger.index.load(attempt.record.payments[0])
        if payment is not None and payment.is_funding:
            advice = "a funding is sent again until it is mined"
        advice = advice or "`assent bump` raises the fee"
        return ChainError(
            f"{shown_txid(attempt.txid)} {status}: {fault}. It can still be mined, so do not pay another way; {advice}",
            code="broadcast-uncertain",
        )


def _ancestors(state: PaymentState, attempt: Attempt) -> list[bytes]:
    """Return the txids of an attempt's unconfirmed ancestors, parents first."""
    ancestors = state.graph.pending(attempt.txid) - {attempt.txid}
    return sorted(ancestors, key=lambda txid: len(state.graph.pending(txid)))


def forget_evicted(ledger: Ledger, inputs: frozenset[OutPoint]) -> None:
    """Store that the payments which a rescue with these inputs has outbid are no longer in the mempool."""
    with ledger.limited_to(Extent.ALL):
        state = ledger.state()
    for payment in filter(state.is_outranked, state.holders()):
        for attempt in state.wanted(payment):
            if attempt.has_evidence and state.graph.conflicting(attempt.txid, inputs):
                ledger.index.store_evidence(attempt.txid, attempt.checked, has_evidence=False)


def state_version(ledger: Ledger) -> object:
    """Return a value that changes with whatever can keep a signed attempt from being broadcast."""
    height = ledger.book.height
    return ledger.stops_and_attempts, ledger.tip, height, ledger.book.hash_at(height)
