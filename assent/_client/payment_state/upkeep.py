"""The driver's steps that need neither a key nor the network: record failures and final results, update the balance."""

from __future__ import annotations

from assent._client.payment_state.database.tagged_spends import unrecorded_shown
from assent._client.payment_state.events.reporting import record_events
from assent._client.payment_state.importing import forget_other_chains, import_spends
from assent._client.payment_state.labels import move_output_labels
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.missed import MissedSpends
from assent._client.payment_state.rules.invoices import preimage_of
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, InvoiceStage, Payment
from chain.source import ChainTx
from cluster.protocol.records.client.payments import PaymentKind, SettledRecord, StopReason, StopRecord
from taproot import Network, OutPoint

__all__ = ["refresh"]


def refresh(ledger: Ledger, *also: bytes) -> PaymentState:
    """Record what the chain and the time have decided, and return the resulting state.

    The state has the unfinished payments, and those with the ids `also`.
    """
    if ledger.party is None:
        return ledger.state()
    with ledger.locked():
        for payment_id, spend in unrecorded_shown(ledger.book):
            ledger.append(MissedSpends(ledger).shown(spend, payment_id))
        if ledger.tip is not None and ledger.book.height >= ledger.tip:
            if ledger.book.wallet.network is Network.REGTEST and ledger.extent is Extent.ALL:
                forget_other_chains(ledger)
            import_spends(ledger)
            ledger.has_read_chain = True
        # The expiry of a queued payment is final at once, and a later copy of this client may have paid it.
        may_expire = ledger.has_asked and ledger.has_read_chain
        also += tuple(ledger.index.queue.overdue(ledger.now_ms())) if may_expire else ()
        state = ledger.state(*also)
        while stops := _due_stops(state, may_expire_queue=may_expire):
            if not ledger.discount_clock_jump():  # it may have jumped since the lock was taken
                ledger.append(stops)
            state = ledger.state(*also)
        move_output_labels(ledger.labels, state)
        _update_unconfirmed(ledger, state)
        attempts = (attempt for payment in state.driven for attempt in payment.attempts)
        ledger.index.store_mined(
            a.txid for a in attempts if a.raw and not a.was_broadcast and state.graph.confirmations(a.txid)
        )
        record_events(ledger, state)
        if state.graph.is_current:
            _close_final(ledger, state)
        return state


def _due_stops(state: PaymentState, *, may_expire_queue: bool) -> list[StopRecord]:
    return [
        stop
        for payment in state.driven
        if (stop := state.due_stop(payment))
        and (may_expire_queue or not payment.is_waiting or stop.reason is not StopReason.EXPIRED)
    ]


def _update_unconfirmed(ledger: Ledger, state: PaymentState) -> None:
    """Make the wallet's own unconfirmed transactions be exactly the signed attempts that should be mined."""
    # A refund is not counted before it confirms, because the provider can still claim the coins.
    counted = (payment for payment in state.holders() if payment.record.kind is not PaymentKind.REFUND)
    standing = {attempt.txid: attempt for attempt in filter(None, map(state.standing, counted))}
    if state.graph.is_current:
        for (txid,) in ledger.book.rows("SELECT txid FROM tx WHERE height IS NULL"):
            if txid not in standing and state.owner(txid) and not state.graph.confirmations(txid):
                ledger.book.drop(txid)
    attempts = sorted(standing.values(), key=lambda attempt: attempt.number)
    if any(_needs_storing(ledger, attempt) for attempt in attempts):
        # Each is checked only after those before it are stored, because it may spend their change.
        ledger.book.take(_as_transaction(attempt) for attempt in attempts if _needs_storing(ledger, attempt))


def _as_transaction(attempt: Attempt) -> ChainTx:
    record = attempt.record
    inputs = tuple(OutPoint(*outpoint) for outpoint in record.inputs)
    return ChainTx(record.txid, attempt.raw, inputs, record.outputs, record.vsize)


def _needs_storing(ledger: Ledger, attempt: Attempt) -> bool:
    return ledger.book.raw(attempt.txid) is None or _has_unmarked_input(ledger, attempt)


def _has_unmarked_input(ledger: Ledger, attempt: Attempt) -> bool:
    """Return True if an attempt was stored during a scan, before one of its coins, which then looks unspent."""
    if not ledger.book.rows("SELECT 1 FROM tx WHERE txid = ? AND fee IS NULL", attempt.txid):
        return False
    known = sum(ledger.book.coin(outpoint) is not None for outpoint in attempt.inputs)
    return known > ledger.book.scalar("SELECT count(*) FROM spend WHERE by = ?", attempt.txid)


def _close_final(ledger: Ledger, state: PaymentState) -> None:
    """Stop loading the payments that are final, and resume loading any that a deep reorg has reopened.

    One with an open request stays loaded, so that the next process with the client's key closes that request.
    """
    unclosed = set(ledger.index.unclosed())
    final = {payment.id: payment for payment in state.driven if state.is_final(payment)}
    ended = (p for p in final.values() if p.id in unclosed and not state.unwanted_requests(p))
    if closing := [_settled(state, payment) for payment in ended]:
        ledger.append(closing)
    ledger.index.reopen({p.id for p in state.driven if not p.is_waiting} - final.keys() - unclosed)


def _settled(state: PaymentState, payment: Payment) -> SettledRecord:
    for attempt in payment.paying:
        if (height := state.graph.txs[attempt.txid].height) is not None:
            is_refunded = state.stage(payment) is InvoiceStage.REFUNDED
            return SettledRecord(
                state.now_ms, payment.id, attempt.txid, height, preimage_of(payment), is_refunded
            )
    return SettledRecord(state.now_ms, payment.id, b"", state.graph.height)
