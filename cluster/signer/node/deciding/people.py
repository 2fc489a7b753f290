"""A node's handling of approvers' approvals, which it accepts only with a valid signature.

A new one is stored before it changes a verdict, and is acknowledged with a receipt so that the approver knows
which nodes have it. The coordinator can withhold it, but cannot forge it, alter it or replay an older one.
"""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, ApproverReply, Kind, PersonReceipt, SignedMessage
from cluster.protocol.records.journal import ApproverReplyRecord
from cluster.protocol.requests.approvals import check_person_about, read_approval_by_person
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.refused_payees import Said
from cluster.signer.node.requests.ticket import Ticket, TicketTrace
from cluster.signer.node.requests.tickets import Tickets


class People:
    """Handles the approvals that approvers (people in the roster) send to this node."""

    def __init__(self, roster: Roster, judge: Judge, tickets: Tickets, verdicts: Verdicts) -> None:
        self._roster = roster
        self._judge = judge
        self._tickets = tickets
        self._verdicts = verdicts

    def receive(self, message: Message, signed_reply: SignedMessage, turn: Turn) -> None:
        """Verify, store and acknowledge an approver's approval of a request. Raises BadMessage if it is invalid."""
        if self._roster.standing(open_inner(signed_reply, Kind.PERSON_SAYS).header.sender).is_gone:
            return  # the coordinator may not know that yet
        reply = read_approval_by_person(signed_reply, self._roster, turn.now.wall_ms)
        if (ended := self._tickets.trace(message.header.request_id)) is not None:
            self._receive_late(ended, reply, turn)
            return
        ticket = self._tickets.of(message)
        subject = ticket.subject
        check_person_about(
            reply,
            request_id=subject.request_id,
            wallet_id=subject.wallet.wallet_id,
            spend_id=subject.spend_id,
        )
        if not self._roster.standing(reply.header.sender, subject.wallet.wallet_id).may_act:
            return  # a member of other wallets only has no say in this one's payments
        if self._tickets.people.is_newer(reply):
            self._store_reply(ticket, reply, turn)
        self._acknowledge(ticket, reply.header.sender, message.header.sender, turn)

    def _store_reply(self, ticket: Ticket, reply: Message, turn: Turn) -> None:
        subject, said = ticket.subject, self._said(reply, turn)
        turn.store(ApproverReplyRecord(turn.now.wall_ms, reply.signed, said.policy_ms), ticket.wallet_id)
        self._apply(subject, said, turn)

    def _apply(self, subject: Subject, said: Said, turn: Turn) -> None:
        """Take back her refusal of the payees, if a record from before the board has one, and judge again."""
        if self._tickets.precedents.note_reply(subject, said, turn):
            self._verdicts.again_for_payees(subject, turn)
        for other in self._tickets.live():
            if other.subject.spend_id == subject.spend_id:
                self._verdicts.again(other, turn, "person-said", at_once=True)

    def _said(self, reply: Message, turn: Turn) -> Said:
        """Date a reply from when it was signed, so that a coordinator cannot extend its validity by delaying it."""
        body = reply.body
        assert isinstance(body, ApproverReply)
        age_ms = max(0, turn.now.wall_ms - body.said_at_ms)
        policy_ms = max(0, self._judge.budget_time(turn.now) - age_ms)
        return Said(reply.header.sender, body.yes, body.said_at_ms, policy_ms)

    def _receive_late(self, ended: TicketTrace, reply: Message, turn: Turn) -> None:
        """Take an approval of an ended request, which can only take back a refusal from before the board."""
        said, precedents = self._said(reply, turn), self._tickets.precedents
        if ended.spend_id == NO_ID or not self._roster.standing(said.party, ended.wallet_id).may_act:
            return
        check_person_about(
            reply, request_id=ended.request_id, wallet_id=ended.wallet_id, spend_id=ended.spend_id
        )
        held = precedents.refused.of_spend(said.party, ended.spend_id)
        is_news = bool(held) and all(old.said_at_ms < said.at_ms for old in held)
        if is_news and self._tickets.people.is_newer(reply) and (subject := precedents.read_ended(ended)):
            self._apply(subject, said, turn)

    def _acknowledge(self, ticket: Ticket, person: bytes, coordinator: bytes, turn: Turn) -> None:
        stated = self._tickets.people.stated(ticket.subject.spend_id, person)
        if stated is None:
            raise BadMessage("person-spend", "no reply from this approver is stored for the spend")
        turn.send_about(
            ticket,
            Kind.PERSON_RECEIPT,
            coordinator,
            PersonReceipt(ticket.subject.spend_id, person, stated.word.yes, stated.said_at_ms),
        )
