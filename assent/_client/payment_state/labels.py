"""Gives all attempts of a payment one label, so that it survives a bump or a redraft.

Labels are stored by txid, as in BIP 329, so they outlast the payment records. A payment has the label of its newest
labelled attempt, and setting it overwrites that of every attempt. The label and the freeze of an output move to the
same output of the attempt that stands.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import ClassVar

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent.events import Event, Level
from cluster.io.walletdb.labels import Labels

__all__ = [
    "LabelsLost",
    "attempt_txids",
    "move_output_labels",
    "payment_label",
    "standing_labels",
    "transaction_labels",
]

_SIBLINGS = """
SELECT other.shown_txid FROM payment_attempt named JOIN payment_attempt other USING (payment)
WHERE named.shown_txid = ? ORDER BY other.number
"""

_PAYMENT_LABELS = """
SELECT asked.txid, label.label FROM payment_attempt asked CROSS JOIN payment_attempt other USING (payment)
    CROSS JOIN label ON label.kind = 'tx' AND label.ref = other.shown_txid
WHERE asked.txid IN ({}) AND label.label <> '' ORDER BY other.number
"""

_LABELLED_WITH_SEVERAL_ATTEMPTS = """
SELECT DISTINCT payment
FROM label CROSS JOIN payment_attempt named ON named.shown_txid = label.ref JOIN payment_attempt other USING (payment)
WHERE label.kind = 'tx' AND other.number <> named.number
"""


class LabelsLost(Event, frozen=True):
    """The wallet database is new, and the one before it had labels. Deleting the file `marker` ends the warning."""

    level: ClassVar[Level] = Level.WARNING
    marker: str

    def describe(self) -> str:
        """Return a warning that frozen coins can be spent, and how to restore the labels."""
        return (
            "the wallet's labels were lost with its database, so no coin is frozen any more; import them with "
            f"`assent labels --take FILE`, set them again, or delete {self.marker} to go on without them"
        )


def attempt_txids(ledger: Ledger, txid: str) -> list[str]:
    """Return the txids of all attempts of the payment that `txid` belongs to, or only `txid` if there is none."""
    return [sibling for (sibling,) in ledger.book.rows(_SIBLINGS, txid)] or [txid]


def payment_label(labels: Labels, payment: Payment) -> str:
    """Return a payment's label, or "" if it has none."""
    newest_first = (labels.get("tx", attempt.txid[::-1].hex()) for attempt in reversed(payment.attempts))
    return next(filter(None, newest_first), "")


def transaction_labels(ledger: Ledger, txids: Collection[bytes]) -> dict[bytes, str]:
    """Return the labels of those of these transactions that have one. Every attempt has its payment's label."""
    if not ledger.labels.has_any():
        return {}
    named = {txid[::-1].hex(): txid for txid in txids}
    own = {named[ref]: label for ref, label in ledger.labels.among("tx", named).items()}
    return own | dict(ledger.book.rows_among(_PAYMENT_LABELS, txids))


def standing_labels(ledger: Ledger, labels: Labels) -> dict[str, str]:
    """Return {txid: label}, in which a payment's label is only on its transaction that is or should be mined."""
    by_txid = labels.of("tx")
    payment_ids = [payment_id for (payment_id,) in ledger.book.rows(_LABELLED_WITH_SEVERAL_ATTEMPTS)]
    state = ledger.state(*payment_ids)
    for payment in map(state.payments.__getitem__, payment_ids):
        for attempt in payment.attempts:
            by_txid.pop(attempt.txid[::-1].hex(), None)
        if label := payment_label(labels, payment):
            by_txid[_standing_txid(state, payment)[::-1].hex()] = label
    return by_txid


def _standing_txid(state: PaymentState, payment: Payment) -> bytes:
    return (_mined_or_standing(state, payment) or payment.attempts[-1]).txid


def _mined_or_standing(state: PaymentState, payment: Payment) -> Attempt | None:
    mined = next((attempt for attempt in payment.attempts if state.graph.confirmations(attempt.txid)), None)
    return mined or state.standing(payment)


def move_output_labels(labels: Labels, state: PaymentState) -> None:
    """Move the labels and freezes on the outputs of replaced attempts to the attempt that is or should be mined."""
    for payment in state.driven:
        if len(payment.attempts) < 2 or (current := _mined_or_standing(state, payment)) is None:
            continue
        for other in payment.attempts:
            txid = other.txid[::-1].hex()
            for vout in () if other is current else labels.labelled_outputs(txid):
                if (moved := _same_output(other, vout, current)) is not None:
                    labels.move_output(f"{txid}:{vout}", f"{current.txid[::-1].hex()}:{moved}")


def _same_output(old: Attempt, vout: int, new: Attempt) -> int | None:
    """Return the index of the output of `new` that takes the place of an output of `old`, or None."""
    before, after = old.record, new.record
    if before.change_index is not None and vout == len(before.outputs) - 1:  # the change comes last
        return None if after.change_index is None else len(after.outputs) - 1
    is_shared = vout < min(len(before.outputs), len(after.outputs))
    return vout if is_shared and before.outputs[vout][0] == after.outputs[vout][0] else None
