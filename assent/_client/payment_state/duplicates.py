"""Tells a retry that is no longer needed from a payment that only lost its coins to an equal bill."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, NamedTuple

from msgspec import structs

from assent._client.payment_state.database.listed_spends import unsettled
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payment_terms import OnChain
from cluster.protocol.records.client.payments import (
    Origin,
    PaymentOutput,
    PaymentRecord,
    StopReason,
    StopRecord,
)
from taproot import OutPoint

if TYPE_CHECKING:
    from assent._client.payment_state.ledger import Ledger

__all__ = ["equal_elsewhere", "note_mined_batch", "paid_for", "pays_all", "reported_stop"]

_LATELY_MS = 86_400_000

_NEWEST_KEYLESS = """
SELECT p.body, t.txid
FROM (SELECT id, key, stop, body FROM payment_record WHERE fingerprint = ? ORDER BY number DESC LIMIT 4) p
CROSS JOIN payment_attempt a ON a.payment = p.id CROSS JOIN tx t ON t.txid = a.txid WHERE p.key = '' AND p.stop IS NULL
"""


class EqualSpend(NamedTuple):
    """A transaction from elsewhere. `client` is the name of the one that asked for it, or empty."""

    client: str
    txid: bytes


def pays_all(payees: Sequence[tuple[bytes, int]], outputs: Sequence[PaymentOutput]) -> bool:
    """Return True if there are `outputs`, and all of them are among these scripts and amounts."""
    if not outputs or (outputs[0].script, outputs[0].sats) not in payees:
        return False
    return Counter((output.script, output.sats) for output in outputs) <= Counter(payees)


def equal_elsewhere(
    ledger: Ledger, fingerprint: bytes, outputs: Sequence[PaymentOutput], coins: Collection[OutPoint]
) -> EqualSpend | None:
    """Return a spend from elsewhere that pays the same as a payment from `coins`: unconfirmed, or of the last day."""
    for spend in unsettled(ledger.book, ledger.index.listed.equal(fingerprint), ledger.now_ms()):
        if spend.inputs.isdisjoint(coins):
            return EqualSpend(spend.client, spend.txid)
    for body, txid in ledger.book.rows(_NEWEST_KEYLESS, fingerprint):
        record = decode(body, PaymentRecord)
        if record.origin is Origin.CHAIN and record.at_ms > ledger.now_ms() - _LATELY_MS:
            return EqualSpend(record.device, txid)
    return _batch_with(ledger, outputs, coins) if outputs else None


def note_mined_batch(ledger: Ledger, imported: PaymentRecord, txid: bytes) -> None:
    """Let `equal_elsewhere` find each payee of a spend that was mined lately."""
    if imported.at_ms > ledger.now_ms() - _LATELY_MS:
        payees = [(output.script, output.sats) for output in imported.outputs]
        ledger.index.listed.note_batch(txid, payees, imported.at_ms)


def _batch_with(
    ledger: Ledger, outputs: Sequence[PaymentOutput], coins: Collection[OutPoint]
) -> EqualSpend | None:
    listed, now_ms = ledger.index.listed, ledger.now_ms()
    for txid in listed.batches_with(outputs[0]):
        for spend in unsettled(ledger.book, filter(None, [listed.get(txid)]), now_ms):
            if pays_all(spend.payees, outputs) and spend.inputs.isdisjoint(coins):
                return EqualSpend(spend.client, txid)
        owner = ledger.index.load(ledger.index.owner(txid) or b"")
        if owner is not None and owner.is_imported and ledger.book.state(txid) is OnChain.CONFIRMED:
            payees = [(output.script, output.sats) for output in owner.record.outputs]
            if owner.record.at_ms > now_ms - _LATELY_MS and pays_all(payees, outputs):
                return EqualSpend(owner.record.device, txid)
    return None


def paid_for(state: PaymentState, payment: Payment) -> Payment | None:
    """Return the payment that has paid this one's bill: itself, or one that it retries. Return None if none has."""
    return next(filter(state.has_paid, state.line(payment, same_bill=True)), None)


def reported_stop(state: PaymentState, payment: Payment) -> StopRecord | None:
    """Return a payment's stop as callers see it. They take `duplicate` for paid, so another bill is a `conflict`."""
    stop = payment.stop
    if stop is None or stop.reason is not StopReason.DUPLICATE or paid_for(state, payment) is not None:
        return stop
    other = state.payments.get(state.line(payment, same_bill=True)[-1].record.replaces)
    if other is None:
        return stop
    mined = next(filter(state.has_paid, state.line(other)), other)
    detail = (
        f"payment {mined.short_id}, which has the same payees and amounts, was mined instead; "
        "if this is another bill, retry it with a new key that replaces this one"
    )
    return structs.replace(stop, reason=StopReason.CONFLICT, detail=detail)
