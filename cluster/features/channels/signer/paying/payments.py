"""A member's verdicts on payments through channels. Each is an ordinary request, which is booked and never signed.

Members do not check an invoice's expiry or a freeze again at the HTLC: one that refused a valid entry could block the
log, and the host could have sent the payment earlier.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from cluster.features.channels.protocol.members.orders import BEHIND, NOT_READY, Judged
from cluster.features.channels.protocol.members.payment_orders import (
    UNDECIDED,
    AskLapsed,
    AskPayment,
    PaymentJudged,
)
from cluster.features.channels.protocol.subjects import payment_of
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.loans import Loans
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.paying.loop_orders import LoopOrders
from cluster.features.channels.signer.paying.payment_ends import PaymentEnds
from cluster.features.channels.signer.paying.payment_quorums import PaymentQuorums
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind, Request, SignedMessage
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import AnswerRecord
from cluster.protocol.requests.bad_request import SUSPENDED, BadRequest
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.requests.request_store import Purpose
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.stopped_tags import stop_codes
from cluster.signer.node.requests.ticket import State, Ticket, TicketTrace
from cluster.signer.node.signing.orders import SIGNER_DOUBTED
from cluster.signer.node.signing.signing import SigningHandler
from lightning.log import returning
from lightning.log.certificates import sign_payment_verdict, sign_verdict
from lightning.log.state import MAX_AHEAD, Payment
from lightning.log.steps import Lapsed
from lightning.values import Refusal, encode
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.channel_tags import FROZEN
from policy.judging.tags import OWNER_NO, PERSON_NO
from policy.judging.when.when_people import heeds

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


# Decides when a member stops repeating its verdict on a booked payment, and takes rejections of such payments.
#
# That stops only an honest host. A hostile one has kept the verdict, so the booking stays until the log ends it.


class Withdrawals:
    """The reasons against one wallet's booked payments. It registers itself with the node's requests."""

    def __init__(
        self, membership: Membership, judge: Judge, signing: SigningHandler, ends: PaymentEnds
    ) -> None:
        self._membership, self._judge, self._paid, self._ends = membership, judge, judge.with_payments(), ends
        self._tickets, self._intake = signing.tickets, signing.intake
        self._refusals = signing.verdicts.refusals
        self._board = signing.verdicts.board
        self.open = self._paid.open_of(membership.wallet_id)
        signing.tickets.booked[membership.wallet_id] = self

    def codes(self, trace: TicketTrace) -> tuple[str, ...]:
        """Return why this member no longer approves a payment that it has booked, or ()."""
        booked = self.open.get(trace.request_id)
        if booked is not None and self._is_approved(booked):
            return ()
        if self._judge.frozen(trace.wallet_id):
            return (FROZEN,)
        code = self._judge.suspensions.fault(trace.client, trace.wallet_id)
        if not code and booked is not None:
            code = self._rejection(booked) or self._suspension(booked)
        return (code,) if code else stop_codes(self._board, trace.client, trace.tags, None)

    def _is_approved(self, booked: PaymentBooked) -> bool:
        held = self._membership.state.paying(booked.request_id)
        return held is not None and held.is_approved and held.payment == self._ends.payment_in(booked)

    def _rejection(self, booked: PaymentBooked) -> str:
        answer, roster = self._tickets.answers.get(booked.spend_id), self._membership.roster
        if answer is not None and not answer.word.yes:
            return OWNER_NO
        rejections = self._tickets.precedents.rejections.of_spend(self._membership.wallet_id, booked.spend_id)
        if any(rejection.record.stops_booking and rejection.is_standing for rejection in rejections):
            return PERSON_NO
        people = (*roster.people, *roster.former)
        replies = (self._tickets.people.stated(booked.spend_id, person.identity) for person in people)
        # Records from before the board. A reply with a PSBT id came before the booking, so the policy has weighed it.
        return PERSON_NO if any(reply is not None and not reply.psbt_id for reply in replies) else ""

    def _suspension(self, booked: PaymentBooked) -> str:
        """Return a code if a member, or an approver who had approved, was suspended after the booking."""
        keys = self._judge.suspensions.keys.intersection(self._paid.suspended_after(booked))
        if keys.intersection(self._membership.group.members):
            return SIGNER_DOUBTED
        replies = (self._tickets.people.stated(booked.spend_id, key) for key in keys)
        return SUSPENDED if any(reply is not None and reply.word.yes for reply in replies) else ""

    # Rejections.

    def reject(self, trace: TicketTrace, turn: Turn) -> bool:
        """Store the owner's rejection of a request. Return False if it is too late for that."""
        if not self._waits(trace):
            return False
        policy_ms = self._judge.budget_time(turn.now)
        record = AnswerRecord(turn.now.wall_ms, trace.request_id, trace.spend_id, False, policy_ms, False)
        turn.store(record, trace.wallet_id)
        for coordinator in turn.coordinators:
            self._intake.send_ended(trace, coordinator, turn)
        if (subject := self._tickets.precedents.read_ended(trace)) is not None:
            self._refusals.refuse(subject, trace.policy_digest, turn)
            self._tickets.precedents.note_owner(subject, self._membership.me, turn, yes=False)
        return True

    def stopped_by(self, person: bytes, spend_id: bytes) -> list[TicketTrace]:
        """Return the booked payments that an approver's rejection of a spend would stop now."""
        traces = (self._tickets.ended.get(key) for key, it in self.open.items() if it.spend_id == spend_id)
        return [trace for trace in traces if trace and self._waits(trace) and self._may_reject(person)]

    def _waits(self, trace: TicketTrace) -> bool:
        booked = self.open.get(trace.request_id)
        if booked is None or trace.request_id not in self._tickets.ended:
            return False
        return not self._is_approved(booked) and not self._ends.is_over(self._ends.payment_in(booked))

    def _may_reject(self, identity: bytes) -> bool:
        """Return True if any tier heeds this approver. A booking does not say which tier approved it."""
        roster, wallet_id = self._membership.roster, self._membership.wallet_id
        person, profile = roster.person(identity), self._judge.profiles.profile_for(wallet_id)
        if person is None or profile is None or not roster.standing(identity, wallet_id).may_act:
            return False
        tiers = (*profile.tiers, *(profile.base.tiers if profile.base else ()))
        return any(heeds(tier.then, person.roles) for tier in tiers)
