"""Reports what a plan would do, before the user confirms it."""

from __future__ import annotations

from assent._client.events import report_payment
from assent._client.payees.knowing import payees_of_draft
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.drafting.drafting import coins_spent, read_payment
from assent._client.payments.events import WithdrawalPlanned
from assent._client.payments.planning.plan import Plan
from assent._client.payments.wording import summarise
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.payees.shown import Payment as ShownPayment
from cluster.protocol.records.client.payments import PaymentKind, Role
from policy.profile.lock_words import Present
from taproot import Spend

__all__ = ["payees_of_plan", "report_plan"]


def payees_of_plan(wallet: SyncedWallet, plan: Plan, spend: Spend) -> tuple[ShownPayment, ...]:
    """Return whom a plan's transaction pays. A channel's funding and a swap have no payee to recognise."""
    is_plain = (
        plan.payment.kind in (PaymentKind.PAY, PaymentKind.SWEEP) and not Payment(plan.payment).is_funding
    )
    if plan.role is Role.CANCEL or not is_plain:
        return ()
    return payees_of_draft(wallet, spend, plan.payment, plan.payment.id)


def report_plan(wallet: SyncedWallet, plan: Plan, *, with_approvers: bool) -> None:
    """Report a plan's payees, amounts, fee and coins, what else it does, and optionally who must approve it."""
    progress, record, party = wallet.progress, plan.transaction, wallet.ledger.party
    subject = read_payment(wallet, record.psbt, record.leaf) if record and record.psbt else None
    if plan.role is Role.CANCEL:
        summary = summarise(Payment(plan.payment), wallet.book.wallet.network)
        progress(WithdrawalPlanned(summary, on_chain=record is not None))
    if record is not None and subject is not None:
        present = Present(None if wallet.tip is None else wallet.tip.height, wallet.ledger.now_ms())
        named = None if plan.role is Role.CANCEL else plan.payment
        report_payment(progress, subject.spend, named, payees_of_plan(wallet, plan, subject.spend), present)
        progress(coins_spent(wallet, record))
    for notice in plan.notices:
        progress(notice)
    if with_approvers and subject is not None and party is not None and plan.attempt is not None:
        from assent._client.payments.planning.needs import (  # imported late: scripts see no draft
            node_of,
            report_needs,
        )

        assert record is not None  # the subject was read from it
        # A node knows a channel's funding only once the channel is approved.
        node = None if Payment(plan.payment).is_funding else node_of(party.datadir)
        report_needs(progress, node, party.need_roster(), subject, record.psbt)
