"""Pays, bumps or cancels through the first device: check its draft, confirm it, and follow it while the user waits."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import ClassVar

from msgspec.structs import replace

from assent._client.events import CoinsSpent, ConfirmationAwaited, report_payment
from assent._client.pauses import pause_after
from assent._client.payees.knowing import payees_in
from assent._client.payment_state.rules.model import HOLDING
from assent._client.payments.commands.dry_run import Preview
from assent._client.payments.events import InvoiceDescribed, WithdrawalPlanned
from assent._client.payments.order import Order
from assent._client.payments.planning.needs import report_needs
from assent._client.payments.results.results import Outcome, PaymentResult, outcome_of
from assent._client.payments.results.waits import waits_of
from assent._client.relayed.checks import (
    check_lockup,
    check_receipt,
    check_relayed_bump,
    check_relayed_cancel,
)
from assent._client.relayed.connection import OwnerProof, RelayError, ServiceConnection
from assent.events import Event, Level, Progress
from cluster.admin.control.pending import RequestShown
from cluster.errors import AlreadyPaid, ClusterError, PeerError, UsageError, Waiting, error_of, one_line
from cluster.protocol.inputs.destinations import with_invoice
from cluster.protocol.inputs.sources import Source
from cluster.protocol.payees.knowledge import Knowledge
from cluster.protocol.payees.shown import Payment as ShownPayment
from cluster.protocol.records.client.payments import PaymentKind, Role
from cluster.protocol.requests.service.draft_checks import check_fee, check_payees, read_draft
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import Result, Wish, expect
from cluster.protocol.requests.service.wallet_payloads import (
    Accepted,
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    Drafted,
    DraftTransfer,
    Failed,
    GetStanding,
    Payee,
    Standing,
)
from cluster.protocol.requests.subject import Subject
from taproot import CHANGE, Invoice, Payment, script_to_address

__all__ = ["FirstDeviceNotice", "RelayedCommand", "already_started"]

_LOOK_EVERY_S = 1.0
_LONGEST_PAUSE_S = 10.0

_OVERRUN_S = 60.0
"""How long a command may wait past its deadline for the first verdicts and for evidence of the broadcast."""

_NO_ANSWER = ("malformed-reply", "control-connection-lost", "control-timeout")

_DRAFTS = 10
"""How often an unattended command drafts anew, because other payments changed the wallet in the meantime."""


class FirstDeviceNotice(Event, frozen=True):
    """A line that the first device has about a draft, such as the coins that a sweep leaves."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the line, escaped and marked as the first device's."""
        return f"the first device says: {one_line(self.text)}"


@dataclass(slots=True)
class RelayedCommand:
    """One command that starts, bumps or cancels a payment at the first device's wallet service.

    Attributes:
        authorise: has the user confirm the summary, and returns the owner's proof. It may prompt.
        wait_s: how long to wait for approvals and for the confirmation.
        is_attended: a user confirms the summary, so no other draft may take its place.
        payment: the latest report of the payment that the command is about.
        may_be_stored: the instruction was sent, and the first device has not refused it.
        source: the typed source of invoices, or that of the typed link.
        knowledge: what this device knows about payees, if it pays any.
    """

    service: ServiceConnection
    progress: Progress
    authorise: Callable[[], OwnerProof]
    wait_s: float = 0
    is_attended: bool = False
    payment: PaymentInfo | None = None
    may_be_stored: bool = False
    source: Source | None = None
    knowledge: Knowledge | None = None
    _invoice: Invoice | None = None
    _from_amount: bool = False
    _is_new_bill: bool = False
    _was_broadcast: bool = True
    _confirmed: str = ""
    _reported: set[Event] = field(default_factory=set)

    def has_confirmed(self, request: RequestShown) -> bool:
        """Return True if a request is for the transaction or invoice that was checked here.

        Only the first device says which request is this payment's, and a thief there could name any.
        """
        ordered = request.channel_payment
        paid = request.txid if ordered is None else f"{ordered.payment_hash}:{ordered.amount_msat}"
        return paid == self._confirmed != ""

    def preview(self, order: Order) -> Preview:
        """Fetch and check the draft of `order`. The nodes' verdicts are missing, as only a client can ask for them."""
        drafted, subject = self._draft(self._transfer(order), order)
        if subject is None or drafted.payment is not None:
            raise already_started()
        spend = subject.spend
        coins = tuple(str(coin.outpoint) for coin in spend.inputs)
        change_sats = sum(out.amount_sats for out in spend.outputs if out.path and out.path.branch == CHANGE)
        trouble = "only the first device can ask the nodes"
        return Preview(
            coins,
            spend.fee_sats,
            change_sats,
            spend.signed_vsize,
            (),
            trouble,
            labels=drafted.labels,
            payees=self._payees(subject, order),
        )

    def pay(self, order: Order) -> PaymentResult:
        """Start or continue the payment `order`, and wait for it. Raises as `PaymentCommand.settle` does."""
        subject = self._instruct(self._transfer(order), order)
        self._confirmed = _txid(subject)
        wish = GetStanding(self._payment_id(), Role.PAY, _txid(subject))
        return self._follow(wish, order.swapped or self._invoice)

    def follow(self, payment_id: str, confirmed: Invoice | None = None) -> PaymentResult:
        """Wait for a repeated payment, or for that of an invoice which was just confirmed."""
        self.may_be_stored, self._was_broadcast = True, confirmed is None
        self._confirmed = (
            "" if confirmed is None else f"{confirmed.payment_hash.hex()}:{confirmed.amount_msat}"
        )
        return self._follow(GetStanding(payment_id, Role.PAY, ""), confirmed)

    def confirm[Wanted: Result](self, wish: Wish, kind: type[Wanted]) -> Wanted:
        """Have the user confirm the summary, and send the instruction."""
        proof, self.may_be_stored = self.authorise(), True
        try:
            return self._ask(wish, kind, proof)[1]
        except ClusterError as error:
            if isinstance(error, RelayError) or error.code in _NO_ANSWER:
                raise _may_be_sent(error) from None
            self.may_be_stored = False
            raise

    def bump(self, wish: DraftBump, *, from_amount: bool = False) -> PaymentResult:
        """Raise the fee of a signed payment that this device started, and wait for the replacement."""
        self._from_amount = from_amount
        subject = self._instruct(wish, None)
        return self._follow(GetStanding(self._payment_id(), Role.BUMP, _txid(subject)))

    def cancel(self, wish: DraftCancel) -> PaymentResult:
        """Withdraw or cancel a payment that this device started, and wait for the cancellation."""
        subject = self._instruct(wish, None)
        return self._follow(GetStanding(self._payment_id(), Role.CANCEL, _txid(subject)))

    @contextmanager
    def reporting_outcome(self, *, needs_payment: bool = False) -> Iterator[None]:
        """Add `payment` and `outcome` to the facts of any ClusterError in the `with` block.

        The outcome is `not_paid` without a payment only if the first device has drafted a new one that is no named
        retry. Otherwise, and with `needs_payment`, it is None.
        """
        try:
            yield
        except ClusterError as error:
            if isinstance(error, AlreadyPaid):
                outcome: Outcome | None = Outcome.ALREADY_PAID
            elif error.code == "perhaps-paid":
                outcome = None
            elif self.may_be_stored and error.code in ("awaiting-receipt", "malformed-reply"):
                outcome = Outcome.PENDING  # whatever the first device claims
            elif self.payment is not None:
                outcome = outcome_of(self.payment, was_broadcast=self._was_broadcast)
            elif self.may_be_stored:
                outcome = Outcome.PENDING
            else:
                outcome = Outcome.NOT_PAID if self._is_new_bill and not needs_payment else None
            named = {key: fact for key, fact in error.facts.items() if key == "listed_name"}
            error.facts = {"payment": self.payment, "outcome": outcome, **named}
            raise

    def _transfer(self, order: Order) -> DraftTransfer:
        network = self.service.wallet.public.network
        linked, payees = defaultdict[tuple[bytes, int], list[Invoice]](list), []
        for link in order.links:
            linked[link.script, link.sats].append(link.invoice)
        for out in order.outputs:
            address, invoices = script_to_address(out.script, network) or "", linked[out.script, out.sats]
            to = with_invoice(address, invoices.pop() if invoices else None)
            payees.append(Payee(to, out.sats, out.name, out.script in order.new_addresses))
        if order.swapped is not None:
            payees = [Payee(order.swapped.text, order.swapped.amount_sats)]
        elif order.source and self.source:
            payees = [Payee(self.source.text, order.source.msat // 1000, payees[0].name if payees else "")]
        return DraftTransfer(
            tuple(payees),
            order.note,
            order.key,
            order.fee.rate_kvb or 0,
            order.fee.within,
            everything=order.kind is PaymentKind.SWEEP,
            again=order.again,
            replaces=order.replaces,
        )

    def _instruct(self, wish: DraftTransfer | DraftCancel | DraftBump, order: Order | None) -> Subject | None:
        drafts_left = 1 if self.is_attended else _DRAFTS
        while True:
            drafted, subject = self._draft(wish, order)
            if _repeats_bump(wish, drafted, subject):
                return subject
            drafts_left -= 1
            try:
                accepted = self.confirm(ConfirmDraft(drafted.token), Accepted)
            except ClusterError as error:
                if error.code != "stale-draft" or not drafts_left:
                    raise
            else:
                self.payment, self._was_broadcast = accepted.payment, accepted.was_broadcast
                return subject

    def _draft(
        self, wish: DraftTransfer | DraftCancel | DraftBump, order: Order | None
    ) -> tuple[Drafted, Subject | None]:
        client, drafted = self._ask(wish, Drafted)
        self.payment, self._is_new_bill = drafted.payment, order is not None and order.replaces is None
        subject = read_draft(self.service.wallet, drafted.psbt, client) if drafted.psbt else None
        if _repeats_bump(wish, drafted, subject):
            return drafted, subject
        if isinstance(wish, DraftCancel) and drafted.payment is not None:
            summary = f"payment {drafted.payment.id[:12]} ({drafted.payment.summary})"
            self.progress(WithdrawalPlanned(summary, on_chain=subject is not None))
        if subject is not None:
            if self.source and order and order.source and order.source.name:
                self._invoice = check_lockup(subject.spend, None)
                self.source.check_fetched(self._invoice, order.source.msat)
            elif order is not None:
                _check(subject, order)
            elif isinstance(wish, DraftBump):
                check_relayed_bump(self.service.node, subject, drafted, from_amount=self._from_amount)
            else:
                check_relayed_cancel(self.service.node, subject, drafted)
            if order is None or drafted.payment is None or drafted.payment.status != "signed":
                check_fee(subject.spend, wish.rate_kvb)
            if drafted.description:
                self.progress(InvoiceDescribed(drafted.description))
            self._show(subject, order, drafted)
        elif drafted.payment is None:
            raise PeerError("the first device sent an empty draft", code="invalid-draft")
        for notice in drafted.notices:
            self.progress(FirstDeviceNotice(notice))
        return drafted, subject

    def _show(self, subject: Subject, order: Order | None, drafted: Drafted) -> None:
        report_payment(self.progress, subject.spend, order, self._payees(subject, order))
        self.progress(CoinsSpent(len(subject.spend.inputs), drafted.labels, drafted.more_labels))
        if self.is_attended:
            report_needs(self.progress, self.service.node, self.service.roster, subject, drafted.psbt)

    def _payees(self, subject: Subject, order: Order | None) -> tuple[ShownPayment, ...]:
        return () if self.knowledge is None else payees_in(subject.spend, order, self.knowledge)

    def _follow(self, wish: GetStanding, invoice: Invoice | None = None) -> PaymentResult:
        changed_s = time.monotonic()
        deadline = changed_s + self.wait_s
        status = None
        while True:
            try:
                standing = self._ask(wish, Standing)[1]
            except RelayError as error:
                if time.monotonic() >= deadline:
                    raise _may_be_sent(error) from None
                status = None
            else:
                if standing.result.payment.status != status:
                    status = standing.result.payment.status
                    changed_s = time.monotonic()
                late_s = time.monotonic() - deadline
                if (result := self._result(standing, late_s)) and (
                    wish.role is not Role.PAY or _has_receipt(standing, invoice, late_s)
                ):
                    return result
            pause_s = pause_after(time.monotonic() - changed_s, _LOOK_EVERY_S, _LONGEST_PAUSE_S)
            time.sleep(min(pause_s, max(_LOOK_EVERY_S, deadline - time.monotonic())))

    def _result(self, standing: Standing, late_s: float) -> PaymentResult | None:
        """Return the command's result, or None while it should go on waiting. Raise if the wait ends unpaid."""
        self.payment = payment = standing.result.payment
        self._report(*waits_of(payment))
        if standing.unsent is None:
            if late_s < 0 and payment.status in HOLDING:
                self._report(ConfirmationAwaited())
                return None
            outcome = outcome_of(payment, was_broadcast=self._was_broadcast)
            return replace(standing.result, wallet=self.service.wallet.charter.name, outcome=outcome)
        needs_people = payment.request_id and any(
            said.decision in ("ask", "wait") or said.wait_left_s for said in payment.approvals
        )
        if late_s < (0 if needs_people else _OVERRUN_S):
            return None
        unsent, short_id = standing.unsent, payment.id[:12]
        advice = (
            f"the first device goes on with payment {short_id}; "
            f"`assent cancel {short_id}` stops it, on the device that started it"
        )
        raise error_of(unsent.kind, f"{unsent.text}; {advice}", unsent.code)

    def _report(self, *events: Event) -> None:
        for event in events:
            if event not in self._reported:
                self._reported.add(event)
                self.progress(event)

    def _ask[Wanted: Result](
        self, wish: Wish, kind: type[Wanted], proof: OwnerProof | None = None
    ) -> tuple[bytes, Wanted]:
        client, result = self.service.call(wish, proof)
        if isinstance(result, Failed) and result.payment is not None:
            self.payment = result.payment
        return client, expect(result, kind)

    def _payment_id(self) -> str:
        assert self.payment is not None  # the instruction was accepted
        return self.payment.id


def _may_be_sent(error: ClusterError) -> PeerError:
    advice = "it may have been sent, so see `assent payments` or repeat this command"
    return PeerError(f"{error}; {advice}", code=error.code)


def already_started() -> UsageError:
    """Return the error for a dry run that repeats a payment."""
    return UsageError("this payment has already started, so it cannot be previewed", code="already-started")


def _repeats_bump(wish: Wish, drafted: Drafted, subject: Subject | None) -> bool:
    """Return True if the draft is the payment's present transaction, so that there is nothing to confirm."""
    return (
        isinstance(wish, DraftBump) and drafted.payment is not None and drafted.payment.txid == _txid(subject)
    )


def _has_receipt(standing: Standing, invoice: Invoice | None, late_s: float) -> bool:
    """Return False while the command should go on waiting for the preimage of `invoice`, if it pays one."""
    try:
        if invoice is not None:
            check_receipt(standing.result.payment, invoice.payment_hash.hex())
        elif (repeated := standing.result.payment.invoice) is not None:
            check_receipt(standing.result.payment, repeated.payment_hash)
    except Waiting:
        if late_s >= 0:
            raise
        return False
    return True


def _check(subject: Subject, order: Order) -> None:
    if order.swapped is not None:
        check_lockup(subject.spend, order.swapped)
        return
    payees = [Payment(output.script, output.sats) for output in order.outputs]
    check_payees(subject.spend, payees, everything=order.kind is PaymentKind.SWEEP)


def _txid(subject: Subject | None) -> str:
    return "" if subject is None else subject.spend.txid_hex
