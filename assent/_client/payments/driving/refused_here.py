"""Withdraws the payment whose request its sole owner has refused, if `assent cancel` could do that at no cost.

A stolen device can delay such payments until it is suspended. It cannot touch what takes the coins to safety.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from msgspec import structs

from assent._client.members.roster_stores import barred_parties, node_beside
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.planning.plan import Plan, Planner, commit
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.syncing.state import SyncedWallet
from assent.node import Node
from cluster.admin.control.pending import RequestShown
from cluster.errors import ClusterError, Refused, UsageError
from cluster.protocol.records.client.payments import Origin, PaymentKind, Role

__all__ = ["WITHDRAWN_BY_REFUSAL", "is_shared_withdrawal", "plan_withdrawal", "withdraw_if_refused"]

WITHDRAWN_BY_REFUSAL = (PaymentKind.PAY, PaymentKind.INVOICE)
"""No sweep or rescue: a stolen device must not stop what takes the coins to safety."""


def _is_plain_withdrawal(wallet: SyncedWallet, plan: Plan) -> bool:
    """Return True if a plan only withdraws one payment that was never signed, and is no sweep, move or rescue."""
    record = plan.payment
    stopped = [stop.payment for stop in plan.stops]
    if plan.role is not Role.CANCEL or plan.attempt is not None or stopped != [record.id]:
        return False
    payment = wallet.ledger.state(record.id).payments[record.id]
    is_moving = record.key.startswith("move-")  # a part of a wallet move can be a payment
    is_unsigned = bool(payment.attempts) and not any(attempt.raw for attempt in payment.attempts)
    return record.kind in WITHDRAWN_BY_REFUSAL and is_unsigned and not (payment.members or is_moving)


def plan_withdrawal(wallet: SyncedWallet, request_id: str, detail: str = "") -> Planner | None:
    """Return the planner that withdraws a request's payment, or None unless that would be a plain withdrawal.

    The planner raises Refused if that has changed, so that no refusal starts a cancellation that costs a fee.
    """
    if len(requested := wallet.ledger.index.requested(request_id)) != 1:
        return None
    [(payment_id, txid)] = requested

    def planner(earlier: Plan | None) -> Plan:
        payment = refresh(wallet.ledger, payment_id).payments[payment_id]
        is_newest = payment.attempts[-1].txid == txid
        if is_newest and payment.stop is None and not any(attempt.raw for attempt in payment.attempts):
            plan = ReplacementPlanner(wallet, payment_id, Role.CANCEL, Fee(None, 2))(earlier)
            if _is_plain_withdrawal(wallet, plan):
                return replace(plan, stops=(structs.replace(plan.stops[0], detail=detail),))
        raise Refused("it was signed or stopped meanwhile; see `assent payments`", code="stale-draft")

    try:
        planner(None)
    except (Refused, UsageError):
        return None
    return planner


def withdraw_if_refused(
    wallet: SyncedWallet, authority: Authority, request_id: bytes, refusers: Collection[str]
) -> None:
    """Withdraw the payment of a request that the owners of these nodes have refused, if they are one person."""
    if (party := wallet.ledger.party) is None:
        return
    barred, nodes = barred_parties(party.datadir), party.need_roster().nodes
    name = next((node.name for node in nodes if node.name in refusers and node.identity not in barred), "")
    detail = f"it was refused on {name}, and withdrawn"
    if name and (planner := plan_withdrawal(wallet, request_id.hex(), detail)):
        with suppress(Refused):  # it was signed or stopped meanwhile
            if is_shared_withdrawal(wallet, plan := planner(None)):
                commit(wallet, plan, planner, authority, was_shown=False)


def is_shared_withdrawal(wallet: SyncedWallet, plan: Plan) -> bool:
    """Return True if a plan only withdraws a plain, unsigned payment, and the node beside the client allows that."""
    record = plan.payment
    if record.origin not in (Origin.TERMINAL, Origin.DEVICE) or not _is_plain_withdrawal(wallet, plan):
        return False
    payment = wallet.ledger.state(record.id).payments[record.id]
    return _node_allows(wallet, payment.attempts[-1].txid[::-1].hex())


def _node_allows(wallet: SyncedWallet, txid: str) -> bool:
    party = wallet.ledger.party
    with suppress(ClusterError):
        if party is not None and (datadir := node_beside(party.datadir)) is not None:
            return any(isinstance(it, RequestShown) and it.may_cancel for it in Node(datadir).find(txid))
    return False
