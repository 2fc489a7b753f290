"""A member's verdicts on payments through channels. Each is an ordinary request, which is booked and never signed.

Members do not check an invoice's expiry or a freeze again at the HTLC: one that refused a valid entry could block the
log, and the host could have sent the payment earlier.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from cluster.features.channels.protocol.orders import BEHIND, NOT_READY, Judged
from cluster.features.channels.protocol.payment_orders import UNDECIDED, AskLapsed, AskPayment, PaymentJudged
from cluster.features.channels.protocol.subjects import payment_of
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.loans import Loans
from cluster.features.channels.signer.loop_orders import LoopOrders
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.payment_ends import PaymentEnds
from cluster.features.channels.signer.payment_quorums import PaymentQuorums
from cluster.features.channels.signer.payment_withdrawals import Withdrawals
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind, Request, SignedMessage
from cluster.protocol.records.channel_payments import PaymentBooked
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.requests.request_store import Purpose
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.ticket import State, Ticket
from cluster.signer.node.signing.signing import SigningHandler
from lightning.log import returning
from lightning.log.certificates import sign_payment_verdict, sign_verdict
from lightning.log.state import MAX_AHEAD, Payment
from lightning.log.steps import Lapsed
from lightning.values import Refusal, encode
from policy.judging import channel_tags as tags

MAX_OPEN = 4_096
"""The most payments that a member keeps booked without having seen their end."""


class Payments:
    """Judges and books one wallet's payments. `ends` corrects the bookings."""

    def __init__(
        self,
        membership: Membership,
        judge: Judge,
        signing: SigningHandler,
        has_preimage: Callable[[bytes], bool],
        gate: FundingGate,
        loans: Loans,
        loop_orders: LoopOrders,
    ) -> None:
        self._gate, self._loans = gate, loans
        self._loop_orders = loop_orders
        self._membership, self._judge, self._paid = membership, judge, judge.with_payments()
        self._tickets, self._verdicts = signing.tickets, signing.verdicts
        self._quorums = PaymentQuorums(membership, judge, signing.orders)
        self.ends = PaymentEnds(membership, self._paid, signing, has_preimage, loans, loop_orders)
        self._withdrawals = Withdrawals(membership, judge, signing, self.ends)

    def ask_payment(self, order: AskPayment, turn: Turn) -> PaymentJudged:
        """Book and approve a payment, or raise Refusal. A repeat gets the same verdict, unless that is withdrawn."""
        membership, message = self._membership, self._open(order.request)
        booked = self._paid.open_of(membership.wallet_id).get(message.header.request_id)
        if booked is None:
            booked = self._book(self._approved(message, turn), order, turn)
        elif codes := self._withdrawn(booked):
            raise _refusal(codes)
        elif order.approvals and self._quorums.may_do_without_some(booked, len(order.approvals)):
            booked = replace(booked, at_ms=turn.now.wall_ms, is_by_all=False)
            turn.store(booked, membership.wallet_id)
        payment, beside = self.ends.payment_in(booked), self._quorums.beside(booked)
        return PaymentJudged(
            sign_payment_verdict(membership.group, payment, membership.index, membership.sign, beside)
        )

    def ask_lapsed(self, order: AskLapsed) -> Judged:
        """State that a payment can no longer be made with this member's approval, or raise Refusal."""
        membership = self._membership
        payment, state = payment_of(self._parse(self._open(order.request))), membership.state
        if state.height <= payment.last_height:
            raise Refusal(BEHIND, f"the payment may enter the log until height {payment.last_height:_}")
        if self.ends.is_held(payment) or self._paid.may_have_paid(payment.payment_hash, payment.id):
            raise Refusal(tags.PAYMENT_LAPSED, "the payment is in the log, or this member has approved it")
        if state.epoch and payment.last_height <= state.handed_at + MAX_AHEAD and self._is_newcomer():
            raise Refusal(tags.PAYMENT_LAPSED, "the payment may have been made before this member joined")
        if returning.may_have_approved(membership.group, state, membership.index, payment):
            raise Refusal(tags.PAYMENT_LAPSED, "this member was restored, and may have approved the payment")
        return Judged(sign_verdict(membership.group, Lapsed(payment), membership.index, membership.sign))

    def _withdrawn(self, booked: PaymentBooked) -> tuple[str, ...]:
        trace = self._tickets.trace(booked.request_id)
        return (tags.PAYMENT_REQUEST,) if trace is None else self._withdrawals.codes(trace)

    def _is_newcomer(self) -> bool:
        group = self._membership.group
        return group.members[self._membership.index] not in group.of_epoch(b"").members

    # The request.

    def _open(self, request: SignedMessage) -> Message:
        try:
            message = open_inner(request, Kind.REQUEST)
        except BadMessage:
            raise Refusal(
                tags.PAYMENT_REQUEST, "the client's request is malformed, or not signed by it"
            ) from None
        header, membership = message.header, self._membership
        if (header.cluster_id, header.wallet_id) != (membership.roster.cluster_id, membership.wallet_id):
            raise Refusal(tags.PAYMENT_REQUEST, "the client's request is for another wallet")
        return message

    def _parse(self, message: Message) -> Subject:
        # A PSBT is refused unread, since a batch of them would take seconds to parse.
        if not isinstance(message.body, Request) or not is_order(message.body.psbt):
            raise Refusal(tags.PAYMENT_REQUEST, "the client's request is no order to pay an invoice")
        try:
            return parse_request(self._membership.wallet, message)
        except BadRequest as bad:
            raise Refusal(bad.code, str(bad)) from None

    def _approved(self, message: Message, turn: Turn) -> Ticket:
        """Judge a request now, and return its ticket if the policy approves."""
        ticket = self._tickets.whole.get(message.header.request_id)
        if ticket is None:
            ticket = self._take(message, turn)
        elif not ticket.subject.is_channel_payment or ticket.wallet_id != self._membership.wallet_id:
            raise Refusal(tags.PAYMENT_REQUEST, "the client's request is no order to pay an invoice")
        elif ticket.live:
            self._check_place(payment_of(ticket.subject))
        if ticket.live and ticket.expires_at_ms < turn.now.wall_ms:
            self._verdicts.close(ticket, "request-expired", turn)
        was_asking = ticket.judgement.asks_owner
        self._verdicts.judge_again(ticket, turn)
        if ticket.state is not State.OPEN:
            raise _refusal((ticket.closed,) if ticket.state is State.CLOSED else ticket.judgement.codes)
        if ticket.judgement.asks_owner and not was_asking:
            turn.ask(self._verdicts.question(ticket))
        if not ticket.judgement.approves:
            raise Refusal(UNDECIDED, f"this member's policy waits: {', '.join(ticket.judgement.codes[:4])}")
        return ticket

    def _take(self, message: Message, turn: Turn) -> Ticket:
        header, roster, wall_ms = message.header, self._membership.roster, turn.now.wall_ms
        if not (roster.client(header.sender) and roster.standing(header.sender, header.wallet_id).may_act):
            raise Refusal(tags.PAYMENT_REQUEST, "the request is not from a client of the cluster")
        if (ended := self._tickets.trace(header.request_id)) is not None:
            if ended.state == State.BOOKED:
                raise Refusal(tags.PAYMENT_HEIGHT, "the payment has ended")
            raise _refusal(ended.codes)
        if header.expires_at_ms < wall_ms:
            raise Refusal("request-expired", "the client's request has expired")
        subject = self._parse(message)
        self._check_place(payment_of(subject))
        self._check_able(payment_of(subject))
        if self._tickets.crowded(header.sender, wall_ms, Purpose.CHANNEL_PAYMENT):
            raise Refusal(
                NOT_READY, "this client has too many open payments, or too many refused within an hour"
            )
        ticket = self._tickets.take(subject, message, turn)
        # No coordinator awaits an ordinary verdict yet, so there is none to renew.
        ticket.verdict_until_ms = ticket.verdict_ends_at(wall_ms)
        return ticket

    def _check_place(self, payment: Payment) -> None:
        """Raise Refusal unless the log holds the payment, or can still take it."""
        height = self._membership.state.height
        if self.ends.is_held(payment):
            return
        if self.ends.is_over(payment):
            raise Refusal(tags.PAYMENT_HEIGHT, "the payment has ended, or can no longer enter the log")
        if payment.last_height > height + MAX_AHEAD:
            raise Refusal(
                BEHIND, f"the payment could enter the log for more than {MAX_AHEAD:_} further entries"
            )

    def _check_able(self, payment: Payment) -> None:
        """Raise Refusal for what passes by itself, before the policy could refuse the request for good."""
        wallet_id = self._membership.wallet_id
        if self._judge.clock_in_doubt:
            raise Refusal(NOT_READY, "this member's clock is not confirmed yet", "see `assent status`")
        if self._gate.on_chain is None:
            raise Refusal(
                NOT_READY,
                "this member's chain backend is missing or behind",
                "see `chain:` in its config.yaml",
            )
        if len(self._paid.open_of(wallet_id)) >= MAX_OPEN or self.ends.has_missed(payment.payment_hash):
            raise Refusal(NOT_READY, "this member has not seen the end of earlier payments")

    # The booking.

    def _book(self, ticket: Ticket, order: AskPayment, turn: Turn) -> PaymentBooked:
        subject, judgement, payment = ticket.subject, ticket.judgement, payment_of(ticket.subject)
        booked = PaymentBooked(
            at_ms=turn.now.wall_ms,
            request_id=payment.id,
            spend_id=subject.spend_id,
            payment_hash=payment.payment_hash,
            payment=encode(payment),
            beside=self._quorums.demanded(ticket, order.approvals, turn),
            is_by_all=False,
            budget_ms=self._judge.budget_time(turn.now),
            payee=subject.spend.outputs[0].payee,
            sats=subject.spend.sent_sats,
            fee_sats=subject.spend.fee_sats,
            initiator=self._membership.roster.name_of(subject.client),
            height=judgement.height,
            grant=judgement.grant,
            intent=judgement.intent,
            asked=judgement.asked,
        )
        booked = replace(booked, is_by_all=self._quorums.needs_all(booked, len(order.approvals)))
        booked = replace(booked, lent=self._loans.lend(subject, turn))
        self._loop_orders.keep(subject, order.request, turn)
        self._tickets.signed_tags.note(subject, turn)
        self._tickets.note_paid(ticket, turn)
        turn.store(booked, self._membership.wallet_id)
        return booked


def _refusal(codes: tuple[str, ...]) -> Refusal:
    """Return a refusal with a verdict's codes. Its reasons stay at the node, since they would reveal the policy."""
    # The client learns only one tag, and must not take a paid invoice for one that is merely over the budget.
    tag = tags.INVOICE_TWICE if tags.INVOICE_TWICE in codes else codes[0]
    return Refusal(tag, f"the policy refuses the payment: {', '.join(codes[:4])}")
