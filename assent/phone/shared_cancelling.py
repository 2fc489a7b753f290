"""Decides whether one of a sole owner's devices may withdraw a payment that another one started.

A stolen device can delay such payments until it is suspended. It cannot touch what takes the coins to safety.
"""

from __future__ import annotations

from contextlib import suppress

from assent._client.members.roster_stores import node_beside
from assent._client.payments.driving.refused_here import is_plain_withdrawal
from assent._client.payments.planning.plan import Plan
from assent._client.syncing.state import SyncedWallet
from assent.node import Node
from cluster.admin.pending import RequestShown
from cluster.errors import ClusterError
from cluster.protocol.records.payments import Origin

__all__ = ["is_shared_withdrawal"]


def is_shared_withdrawal(wallet: SyncedWallet, plan: Plan) -> bool:
    """Return True if a plan only withdraws a plain, unsigned payment, and the node beside the client allows that."""
    record = plan.payment
    if record.origin not in (Origin.TERMINAL, Origin.DEVICE) or not is_plain_withdrawal(wallet, plan):
        return False
    payment = wallet.ledger.state(record.id).payments[record.id]
    return _node_allows(wallet, payment.attempts[-1].txid[::-1].hex())


def _node_allows(wallet: SyncedWallet, txid: str) -> bool:
    party = wallet.ledger.party
    with suppress(ClusterError):
        if party is not None and (datadir := node_beside(party.datadir)) is not None:
            return any(isinstance(it, RequestShown) and it.may_cancel for it in Node(datadir).find(txid))
    return False
