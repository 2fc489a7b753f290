"""A node's handling of approvers' replies, which it accepts only with a valid signature.

A new reply is stored before it changes a verdict, and is acknowledged with a receipt so that the approver knows
which nodes have it. The coordinator can withhold a reply, but cannot forge it, alter it or replay an older one.
"""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import ApproverReply, Kind, PersonReceipt, SignedMessage
from cluster.protocol.records.journal import ApproverReplyRecord
from cluster.protocol.requests.approvals import check_person_about, read_person
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.ticket import Ticket
from cluster.signer.node.tickets import Tickets
from cluster.signer.node.verdicts import Verdicts


class People:
    """Handles the approvals and rejections that approvers (people in the roster) send to this node."""

    def __init__(self, roster: Roster, judge: Judge, tickets: Tickets, verdicts: Verdicts) -> None:
        self._roster = roster
        self._judge = judge
        self._tickets = tickets
        self._verdicts = verdicts

    def receive(self, message: Message, signed_reply: SignedMessage, turn: Turn) -> None:
        """Verify, store and acknowledge an approver's reply to a request. Raises BadMessage if it is invalid."""
        if self._roster.has_left(open_inner(signed_reply, Kind.PERSON_SAYS).header.sender):
            return  # the coordinator may not know that yet
        reply = read_person(signed_reply, self._roster, turn.now.wall_ms)
        if (ended := self._tickets.trace(message.header.request_id)) is not None:
            if booked := self._tickets.booked.get(ended.wallet_id):
                booked.hear(ended, reply, turn)
            return  # a reply has no effect on any other ended request
        ticket = self._tickets.of(message)
        subject = ticket.subject
        check_person_about(
            reply,
            request_id=subject.request_id,
            wallet_id=subject.wallet.wallet_id,
            spend_id=subject.spend_id,
        )
        if not self._roster.counts_in(reply.header.sender, subject.wallet.wallet_id):
            return  # a member of other wallets only must not stop this one's payments
        if self._tickets.people.is_newer(reply):
            self._store_reply(ticket, reply, turn)
        self._acknowledge(ticket, reply.header.sender, message.header.sender, turn)

    def _store_reply(self, ticket: Ticket, reply: Message, turn: Turn) -> None:
        body, subject = reply.body, ticket.subject
        assert isinstance(body, ApproverReply)
        # Date the reply from when it was signed, so that a coordinator cannot extend its validity by delaying
        # it.
        age_ms = max(0, turn.now.wall_ms - body.said_at_ms)
        policy_ms = max(0, self._judge.budget_time(turn.now) - age_ms)
        turn.store(ApproverReplyRecord(turn.now.wall_ms, reply.signed, policy_ms), subject.wallet.wallet_id)
        for other in self._tickets.live():
            if other.subject.spend_id == subject.spend_id:
                self._verdicts.again(other, turn, "person-said")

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
