"""Reconciles the payment records with the chain: imports spends that have none, and ignores those of another chain."""

from __future__ import annotations

from assent._client.payment_state.database.listed_spends import ListedSpend
from assent._client.payment_state.duplicates import note_mined_batch
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.missed import MissedSpends
from assent._client.payment_state.rules.model import Payment
from chain.source import ChainTx
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
    Role,
)
from cluster.protocol.records.log import Body
from curve import tagged_hash

__all__ = ["forget_other_chains", "import_spends", "imported_id", "listed_records"]

_BATCH = 2_000

_CONFIRMED_SPENDS = """
SELECT t.txid, t.at_s, t.fee FROM new_spend CROSS JOIN tx t USING (txid)
WHERE t.height IS NOT NULL OR t.removed_at IS NOT NULL ORDER BY coalesce(t.height, t.removed_at), t.txid
"""
"""Also those that a reorg has removed since. Without a payment, nothing would send them again or free their coins."""

_NOT_MINED = """
SELECT id, is_restored FROM payment_record p WHERE number IN (
    SELECT number FROM payment_record WHERE is_restored UNION SELECT number FROM payment_record WHERE NOT is_closed
    UNION SELECT r.number FROM tx CROSS JOIN payment_attempt a USING (txid)
        CROSS JOIN payment_record r ON r.id = a.payment WHERE height IS NULL
) AND NOT EXISTS (SELECT 1 FROM payment_attempt CROSS JOIN tx USING (txid) WHERE payment = p.id AND height IS NOT NULL)
ORDER BY number
"""
"""A query for the restored, unfinished or unconfirmed payments that have no attempt in a block, oldest first."""


def import_spends(ledger: Ledger) -> None:
    """Record a payment for each confirmed spend that has none, such as another client's. Hold the client's lock."""
    spends = ledger.book.rows(_CONFIRMED_SPENDS)
    for start in range(0, len(spends), _BATCH):
        records: list[Body] = []
        missed = MissedSpends(ledger)
        for txid, at_s, fee_sats in spends[start : start + _BATCH]:
            if fee_sats is not None and ledger.index.owner(txid) is None:
                try:
                    imported = _mined_records(ledger, txid, at_s, fee_sats)
                except ValueError:  # a pruned backend gave no raw transaction
                    continue
                records += (*missed.in_block(*imported), *imported)
                note_mined_batch(ledger, imported[0], txid)
        if records:
            ledger.append(records)
        with ledger.book.writing() as db:
            db.executemany(
                "DELETE FROM new_spend WHERE txid = ?", [row[:1] for row in spends[start : start + _BATCH]]
            )
    if spends:
        with ledger.book.writing() as db:
            db.execute(
                "DELETE FROM new_spend WHERE NOT EXISTS (SELECT 1 FROM tx WHERE txid = new_spend.txid)"
            )


def _invoice_funded(ledger: Ledger, outputs: tuple[PaymentOutput, ...]) -> bytes:
    """Return the payment hash if `outputs` are just the lockup of a known swap, and otherwise empty bytes."""
    offers = ledger.swaps.at(outputs[0].script) if len(outputs) == 1 else []
    invoices = (offer.swap.invoice for offer in offers)
    return next((invoice.payment_hash for invoice in invoices if outputs[0].sats >= invoice.amount_sats), b"")


def imported_id(txid: bytes) -> bytes:
    """Return the id of the payment that stands for a transaction which this client did not start."""
    return tagged_hash("assent/payment/imported", txid)[:16]


def listed_records(ledger: Ledger, spend: ListedSpend) -> tuple[PaymentRecord, AttemptRecord]:
    """Return the records for a signed transaction that is in no block."""
    outputs = tuple(PaymentOutput(*payee) for payee in spend.payees)
    return _records(ledger, ChainTx.read(spend.raw), outputs, spend.seen_ms, spend.fee_sats)


def _mined_records(
    ledger: Ledger, txid: bytes, at_s: int, fee_sats: int
) -> tuple[PaymentRecord, AttemptRecord]:
    tx, change = ChainTx.read(ledger.book.raw(txid) or b""), ledger.book.own_change(txid)
    outputs = tuple(PaymentOutput(*output) for vout, output in enumerate(tx.pays) if vout not in change)
    return _records(ledger, tx, outputs, at_s * 1000, fee_sats)


def _records(
    ledger: Ledger, tx: ChainTx, outputs: tuple[PaymentOutput, ...], at_ms: int, fee_sats: int
) -> tuple[PaymentRecord, AttemptRecord]:
    listed = ledger.index.listed.get(tx.txid)
    payment_hash = _invoice_funded(ledger, outputs)
    kind = PaymentKind.PAY if outputs else PaymentKind.CONSOLIDATE
    payment = PaymentRecord(
        at_ms,
        id=imported_id(tx.txid),
        key="",
        kind=PaymentKind.INVOICE if payment_hash else kind,
        outputs=outputs,
        reference=payment_hash,
        note="" if listed is None else listed.note,
        origin=Origin.CHAIN,
        device="" if listed is None else listed.client,
        rate_kvb=max(0, fee_sats) * 1000 // tx.vsize,
        again=False,
        replaces=b"",
        deadline_ms=at_ms,
    )
    return payment, _attempt(payment, tx, fee_sats)


def _attempt(payment: PaymentRecord, tx: ChainTx, fee_sats: int) -> AttemptRecord:
    return AttemptRecord(
        payment.at_ms,
        payments=(payment.id,),
        role=Role.PAY,
        leaf="",
        rate_kvb=payment.rate_kvb,
        psbt=b"",
        txid=tx.txid,
        inputs=tuple((outpoint.txid, outpoint.vout) for outpoint in tx.spends),
        outputs=tx.pays,
        fee_sats=max(0, fee_sats),
        vsize=tx.vsize,
        change_index=None,
        has_chosen_coins=True,
        offline=False,
        deadline_ms=payment.at_ms,
        transaction=tx.raw,
        instruction=None,
    )


def forget_other_chains(ledger: Ledger) -> None:
    """Remove from the index the payments whose coins this chain never had. Call this on regtest only.

    A regtest chain is often deleted and started again. Its payments would otherwise count as repeats for ever.
    """
    for payment_id, is_restored in ledger.book.rows(_NOT_MINED):
        payment = ledger.index.load(payment_id)
        if payment and (is_restored or not payment.has_given_inputs) and not _has_known_coin(ledger, payment):
            _forget(ledger, payment)
    if ledger.book.rows("SELECT 1 FROM payment_record WHERE is_restored LIMIT 1"):
        with ledger.book.writing() as db:
            db.execute("UPDATE payment_record SET is_restored = 0 WHERE is_restored")


def _has_known_coin(ledger: Ledger, payment: Payment) -> bool:
    book = ledger.book
    return not payment.attempts or any(
        book.coin(outpoint) is not None
        or ledger.index.owner(outpoint.txid) is not None
        or book.rows("SELECT 1 FROM tx WHERE txid = ? AND height IS NOT NULL", txid)
        for attempt in payment.attempts
        for outpoint in attempt.inputs
        for txid in (attempt.txid, outpoint.txid)
    )


def _forget(ledger: Ledger, payment: Payment) -> None:
    for attempt in payment.attempts:
        ledger.book.drop(attempt.txid)
    with ledger.book.writing() as db:
        db.execute("DELETE FROM payment_attempt WHERE payment = ?", (payment.id,))
        for forgotten in (payment.id, *payment.members):
            db.execute("DELETE FROM payment_record WHERE id = ?", (forgotten,))
            db.execute("DELETE FROM payment_queue WHERE payment = ?", (forgotten,))
        is_replaced = ledger.index.replacement(payment.record.replaces) is not None
        db.execute(
            "UPDATE payment_record SET is_replaced = ? WHERE id = ?", (is_replaced, payment.record.replaces)
        )
