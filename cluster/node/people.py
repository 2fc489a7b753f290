"""How a node hears the people of the roster: whatever the coordinator carries, it believes only their signatures.

A word that is new is remembered before it changes a verdict, and acknowledged with a receipt, so that its person
knows which nodes have it. The coordinator can hold a word back; it can make none, change none, and bring no old one
back.
"""

from __future__ import annotations

from cluster.judge.judgement import Judge
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.kinds import Kind, PersonReceipt, PersonSays, SignedMessage
from cluster.node.ticket import Ticket
from cluster.node.tickets import Tickets
from cluster.node.verdicts import Verdicts
from cluster.records.journal import PersonSaidRecord
from cluster.requests.approvals import check_person_about, read_person
from cluster.roster.roster import Roster


class People:
    """What people say, at one node."""

    def __init__(self, roster: Roster, judge: Judge, tickets: Tickets, verdicts: Verdicts) -> None:
        self._roster = roster
        self._judge = judge
        self._tickets = tickets
        self._verdicts = verdicts

    def receive(self, message: Message, word: SignedMessage, turn: Turn) -> None:
        """A person's word about a request of ours; BadMessage says what is wrong with any other."""
        said = read_person(word, self._roster, turn.now.wall_ms)
        if self._tickets.trace(message.header.request_id) is not None:
            return  # its end is known to all, and there is nothing left to say
        ticket = self._tickets.of(message)
        subject = ticket.subject
        check_person_about(
            said,
            request_id=subject.request_id,
            wallet_id=subject.wallet.wallet_id,
            spend_id=subject.spend_id,
        )
        if self._tickets.people.is_news(said):
            self._keep(ticket, said, turn)
        self._acknowledge(ticket, said.header.sender, message.header.sender, turn)

    def _keep(self, ticket: Ticket, said: Message, turn: Turn) -> None:
        body, subject = said.body, ticket.subject
        assert isinstance(body, PersonSays)
        # Counted from when it was said: else a coordinator that held it back could make it count for longer.
        age_ms = max(0, turn.now.wall_ms - body.said_at_ms)
        policy_ms = max(0, self._judge.budget_time(turn.now) - age_ms)
        turn.store(PersonSaidRecord(turn.now.wall_ms, said.signed, policy_ms), subject.wallet.wallet_id)
        for other in self._tickets.live():
            if other.subject.spend_id == subject.spend_id:
                self._verdicts.again(other, turn, "person-said")

    def _acknowledge(self, ticket: Ticket, person: bytes, coordinator: bytes, turn: Turn) -> None:
        stated = self._tickets.people.stated(ticket.subject.spend_id, person)
        if stated is None:
            raise BadMessage("person-spend", "nothing is kept of it")
        turn.send_about(
            ticket,
            Kind.PERSON_RECEIPT,
            coordinator,
            PersonReceipt(ticket.subject.spend_id, person, stated.word.yes, stated.said_at_ms),
        )
