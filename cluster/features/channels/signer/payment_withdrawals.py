"""Decides when a member stops repeating its verdict on a booked payment, and takes rejections of such payments.

That stops only an honest host. A hostile one has kept the verdict, so the booking stays until the log ends it.
"""

from __future__ import annotations

from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.payment_ends import PaymentEnds
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel_payments import PaymentBooked
from cluster.protocol.records.journal import AnswerRecord
from cluster.protocol.requests.bad_request import SUSPENDED
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.stopped_tags import stop_codes
from cluster.signer.node.requests.ticket import TicketTrace
from cluster.signer.node.signing.orders import SIGNER_DOUBTED
from cluster.signer.node.signing.signing import SigningHandler
from policy.judging.channel_tags import FROZEN
from policy.judging.tags import OWNER_NO, PERSON_NO
from policy.judging.when_people import heeds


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
