"""Draft, accept and finish payments that are entered on a phone and carried out by this device's client."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace

from assent._client.fees import Fee
from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.payment import InvoicePayment
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order, output_of
from assent._client.payments.plan import Plan, commit
from assent._client.payments.starting import PaymentPlanner
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from assent._client.values import script_of
from cluster.errors import Refused, StateError
from cluster.records.payments import Origin, PaymentKind
from taproot.invoices import is_lightning

__all__ = ["Proposal", "accept", "propose", "stale_proposal"]

PROPOSAL_S = 600
"""Seconds during which the phone can accept a drafted payment."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """A payment that has been sent to a phone for its user to confirm."""

    planner: PaymentPlanner
    plan: Plan
    expires_s: float


def propose(wallet: SyncedWallet, to: str, sats: int, within: int, device: str) -> Proposal:
    """Plan the payment that a phone's user entered. Raise Refused if an equal payment has been broadcast."""
    network = wallet.known.wallet.public.network
    order = Order(PaymentKind.INVOICE, fee=Fee(within=within), origin=Origin.DEVICE, device=device)
    if is_lightning(to):
        planner = InvoicePayment(parse_invoice(to, network), order).planner(wallet)
    else:
        output = output_of(script_of(to, network.value, "the address"), sats)
        planner = PaymentPlanner(wallet, replace(order, kind=PaymentKind.PAY, outputs=(output,)))
    plan = planner()
    if plan.was_broadcast:
        raise Refused("the same payment is on its way already", code="already-broadcast")
    return Proposal(planner, plan, time.time() + PROPOSAL_S)


def accept(client: ClientSession, wallet: SyncedWallet, proposal: Proposal) -> None:
    """Store a proposed payment. Raise StateError if the proposal has expired, or if the wallet has changed."""
    if time.time() > proposal.expires_s:
        raise stale_proposal()
    planner, authority = (
        replace(proposal.planner, wallet=wallet),
        Authority.of(client, wallet.ledger.wallet_id),
    )
    commit(wallet, proposal.plan, planner, authority, was_shown=True)
    wallet.locks.release(proposal.plan.payment.id)


def stale_proposal() -> StateError:
    """Return the error for a drafted payment that a phone can no longer confirm."""
    return StateError(
        "this draft has expired, or the wallet has changed since it was made; go back and try again",
        code="stale-draft",
    )
