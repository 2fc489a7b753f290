"""Decides whether the rejection of an attempt's first broadcast stops it. This module does no I/O.

Only the first one can, since a peer may hold the transaction from an earlier broadcast. Even that leaves the attempt
signed if time may cure the cause, such as an unconfirmed input, a full mempool or a timelock.
"""

from __future__ import annotations

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from cluster.protocol.records.client.payments import PaymentKind

__all__ = ["is_stopped_by"]

_PASSING_REASONS = (
    # A full mempool.
    "mempool full",
    "mempool min fee not met",
    # A node that is behind the one which reported the tip, in the words of Bitcoin Core and of btcd.
    "non-final",
    "non-bip68-final",
    "missingorspent",
    "missing-inputs",
    "premature-spend",
    "not finalized",
    "sequence locks",
    "orphan transaction",
)
"""The causes that time cures and that the wallet cannot see. A false one only keeps a payment open."""


def is_stopped_by(state: PaymentState, payment: Payment, attempt: Attempt, reason: str, height: int) -> bool:
    """Return True unless the backend may accept the attempt later. `height` was its tip before the broadcast."""
    # One backend must not be able to stop a rescue, whose transaction the user can broadcast elsewhere,
    # or a funding, whose coins the members let nothing else spend.
    if payment.record.kind is PaymentKind.RESCUE or payment.is_funding:
        return False
    if payment.record.kind is PaymentKind.REFUND:
        return True  # the service makes another, at the fee rate of that time
    if any(other.has_evidence for other in state.exposed(payment) if other.txid != attempt.txid):
        return True  # only a bump or a cancellation stops, and the transaction in the mempool stands
    if not _had_confirmed_inputs(state, attempt, height):
        return False
    return not any(words in reason.lower() for words in _PASSING_REASONS)


def _had_confirmed_inputs(state: PaymentState, attempt: Attempt, height: int) -> bool:
    """Return True if all parents were mined by `height`. A later block may have just cured the rejection."""
    parents = (state.graph.txs.get(outpoint.txid) for outpoint in attempt.inputs)
    return all(tx is not None and tx.height is not None and tx.height <= height for tx in parents)
