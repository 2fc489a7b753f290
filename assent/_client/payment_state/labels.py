"""Gives all attempts of a payment one label, so that it survives a bump or a redraft.

Labels are stored by txid, as in BIP 329, so they outlast the payment records. A payment has the label of its newest
labelled attempt, and setting it overwrites that of every attempt.
"""

from __future__ import annotations

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Payment
from cluster.walletdb.labels import Labels

__all__ = ["attempt_txids", "payment_label", "standing_labels", "transaction_labels"]

_SIBLINGS = """
SELECT other.shown_txid FROM payment_attempt named JOIN payment_attempt other USING (payment)
WHERE named.shown_txid = ?
"""

_PAYMENT_LABELS = """
SELECT other.shown_txid, label.label
FROM label CROSS JOIN payment_attempt named ON named.shown_txid = label.ref JOIN payment_attempt other USING (payment)
WHERE label.kind = 'tx' AND label.label <> '' ORDER BY named.number
"""

_LABELLED_WITH_SEVERAL_ATTEMPTS = """
SELECT DISTINCT payment
FROM label CROSS JOIN payment_attempt named ON named.shown_txid = label.ref JOIN payment_attempt other USING (payment)
WHERE label.kind = 'tx' AND other.number <> named.number
"""


def attempt_txids(ledger: Ledger, txid: str) -> list[str]:
    """Return the txids of all attempts of the payment that `txid` belongs to, or only `txid` if there is none."""
    return [sibling for (sibling,) in ledger.book.rows(_SIBLINGS, txid)] or [txid]


def payment_label(labels: Labels, payment: Payment) -> str:
    """Return a payment's label, or "" if it has none."""
    newest_first = (labels.get("tx", attempt.txid[::-1].hex()) for attempt in reversed(payment.attempts))
    return next(filter(None, newest_first), "")


def transaction_labels(ledger: Ledger, labels: Labels) -> dict[str, str]:
    """Return {txid: label}, in which every attempt of a labelled payment has the payment's label."""
    return labels.of("tx") | dict(ledger.book.rows(_PAYMENT_LABELS))


def standing_labels(ledger: Ledger, labels: Labels) -> dict[str, str]:
    """Return {txid: label}, in which a payment's label is only on its transaction that is or should be mined."""
    by_txid = transaction_labels(ledger, labels)
    payment_ids = [payment_id for (payment_id,) in ledger.book.rows(_LABELLED_WITH_SEVERAL_ATTEMPTS)]
    state = ledger.state(*payment_ids)
    for payment in map(state.payments.__getitem__, payment_ids):
        for txid in {attempt.txid for attempt in payment.attempts} - {_standing_txid(state, payment)}:
            by_txid.pop(txid[::-1].hex(), None)
    return by_txid


def _standing_txid(state: PaymentState, payment: Payment) -> bytes:
    mined = next((attempt for attempt in payment.attempts if state.graph.confirmations(attempt.txid)), None)
    return (mined or state.standing(payment) or payment.attempts[-1]).txid
