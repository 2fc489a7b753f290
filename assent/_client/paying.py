"""The steps of paying, queueing, previewing, bumping and cancelling that the commands and the Python API share."""

from __future__ import annotations

from dataclasses import replace
from typing import ClassVar

from assent._client.keeping import NotKept, keep
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.dry_run import Preview, preview_plan
from assent._client.payments.commands.following import at_repeated, synced_earlier
from assent._client.payments.commands.other_half import check_before_queueing, check_invoice_half
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.fees import Fee
from assent._client.payments.order import Intending, Order
from assent._client.payments.planning.plan import Plan
from assent._client.payments.planning.screening import screen_names, screen_plan
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.payments.results.results import Outcome, PaymentInfo, PaymentResult
from assent._client.payments.results.signed_elsewhere import named_elsewhere
from assent._client.signing.closing import report_receipts
from assent.events import Event, Level
from cluster.errors import AlreadyPaid, ClusterError, StateError
from cluster.protocol.records.client.payments import Role

__all__ = [
    "PreviewRepeats",
    "pay_order",
    "preview_order",
    "queue_payment",
    "settle_cancel",
    "start_bump",
    "start_cancel",
    "start_finish",
    "start_payment",
]


class PreviewRepeats(Event, frozen=True):
    """The previewed payment equals one that is already paid, so the preview shows a second payment."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return the error that the real payment would get."""
        return self.reason


def start_payment(command: PaymentCommand, order: Order) -> Plan:
    """Sync, and store the order or find the payment that it repeats. Pass the plan to `command.settle`."""
    planner = PaymentPlanner(command.wallet, order)
    command.prepare(planner)
    return command.instruct(planner)


def pay_order(command: PaymentCommand, order: Order, *, until_confirmed: bool = True) -> PaymentResult:
    """Start a payment, or follow the one that the order repeats in whichever wallet, while the command waits."""
    command.bill = order
    check_invoice_half(command, order)
    with at_repeated(command, order) as holder:
        return holder.settle(start_payment(holder, order), until_confirmed=until_confirmed)


def queue_payment(command: PaymentCommand, order: Order, *, batch: bool) -> PaymentInfo:
    """Store an order for the running wallet service, or return the payment that has its key."""
    wallet, command.bill = command.wallet, order
    if not has_service(wallet):
        raise StateError(
            "the wallet service is not running, so nothing was queued now; start it with `assent run` or "
            "`assent service run`",
            code="not-running",
        )
    check_before_queueing(command, order)
    authority = Authority.of(command.unlock(), wallet.ledger.wallet_id)
    [result] = accept(wallet, authority, [Submission(order, batch=batch)])
    if isinstance(result, ClusterError):
        raise result
    try:
        keep(command.unlock().party, fresh=not result.is_new)  # an earlier payment may be a stopped one
    except NotKept as error:
        error.facts = {"payment": result.payment, "outcome": Outcome.PENDING}
        raise
    return result.payment


def preview_order(command: PaymentCommand, order: Order) -> Preview:
    """Sync, draft the order, and ask the nodes how they would decide. Nothing is stored."""
    synced_earlier(command.wallet, order)
    order = replace(order, may_queue=False)
    try:
        plan = _previewed_plan(command, order)
    except AlreadyPaid as paid:
        if order.again or order.replaces is not None or order.key is not None:
            raise
        command.wallet.progress(PreviewRepeats(str(paid)))
        plan = _previewed_plan(command, replace(order, again=True))
    screen_names(command.wallet, plan)
    screen_plan(command.unlock(), command.wallet, plan, has_rows=False)
    return preview_plan(command.unlock(), command.wallet, plan)


def _previewed_plan(command: PaymentCommand, order: Order) -> Plan:
    planner = PaymentPlanner(command.wallet, order)
    command.prepare(planner, is_dry_run=True)
    return planner()


def start_bump(
    command: PaymentCommand,
    name: str,
    fee: Fee,
    intent: Intending | None = None,
    *,
    from_amount: bool = False,
) -> Plan:
    """Sync, and store a fee bump of the payment that `payment_to_bump` finds."""
    from assent._client.payments.planning.replacing import (
        ReplacementPlanner,
        payment_to_bump,
    )  # not for `pay`

    command.sync()
    command.payment_id = payment_to_bump(command.wallet, name)
    planner = ReplacementPlanner(
        command.wallet,
        command.payment_id,
        Role.BUMP,
        fee,
        intent=intent or Intending(),
        from_amount=from_amount,
    )
    return command.instruct(planner)


def start_cancel(
    command: PaymentCommand, name: str, fee: Fee, *, on_chain: bool, intent: Intending | None = None
) -> Plan:
    """Sync, and store the withdrawal or cancellation of the payment that `payment_to_cancel` finds.

    `name` may also be a listed transaction that was signed elsewhere. Pass the plan to `settle_cancel`.
    """
    from assent._client.payments.planning.replacing import (
        ReplacementPlanner,
        payment_to_cancel,
    )  # not for `pay`

    command.sync()
    if (spend := named_elsewhere(command.wallet, name)) is not None:
        # Imported late: few spends are signed elsewhere.
        from assent._client.payments.commands.adopting import AdoptionPlanner

        return command.instruct(AdoptionPlanner(command.wallet, spend, fee, intent or Intending()))
    command.payment_id = payment_to_cancel(command.wallet, name)
    return command.instruct(
        ReplacementPlanner(
            command.wallet, command.payment_id, Role.CANCEL, fee, on_chain, intent=intent or Intending()
        )
    )


def start_finish(command: PaymentCommand, name: str, *, again: bool) -> Plan:
    """Sync, and store a transaction that was signed elsewhere as a payment, which the driver then broadcasts."""
    command.sync()
    command.wallet.online()
    from assent._client.payments.commands.payment_search import look_for_payments

    look_for_payments(command.unlocked(), command.wallet)
    from assent._client.payments.commands.adopting import instruct_finish

    return instruct_finish(command, name, again=again)


def settle_cancel(command: PaymentCommand, plan: Plan, *, until_confirmed: bool = True) -> PaymentResult:
    """Drive a stored cancellation, of a transaction or of a payment through channels, while the command waits."""
    if command.wallet.ledger.index.channels.load(plan.payment.id) is None:
        request_ids = _paying_requests(command, plan)
        result = command.settle(plan, until_confirmed=until_confirmed)
        if request_ids:
            report_receipts(command.unlock(), request_ids)
        return result
    from assent._client.channels.payments.settling import settle

    return settle(command, plan)


def _paying_requests(command: PaymentCommand, plan: Plan) -> list[bytes]:
    """Return the ids of the open requests that a cancellation withdraws."""
    state = command.wallet.ledger.state(plan.payment.id)
    attempts = state.payments[plan.payment.id].attempts
    return [attempt.request.id for attempt in attempts if attempt.pays and attempt.request is not None]
