"""Takes the other nodes' verdicts that a coordinator shows.

A refusal counts here as its statement on the board would, so that a full quota lets no wait run on
(`cluster.signer.node.requests.peer_refusals`). Only a statement takes one back.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.board.votes import is_owners_refusal
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.records.journal import PeerRefusedRecord
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.peer_refusals import refusing_nodes
from cluster.signer.node.requests.refused_payees import Said
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.requests.tickets import Tickets
from cluster.signer.peers.heads import HeadHandler


@dataclass(frozen=True, slots=True)
class PeerVotes:
    """Applies `Activity` entries at the node `me`."""

    roster: Roster
    me: bytes
    judge: Judge
    tickets: Tickets
    verdicts: Verdicts
    heads: HeadHandler

    def receive(self, entry: ActivityEntry, turn: Turn) -> None:
        """Keep the verdicts on a request, and judge again the requests that they affect. Expired verdicts count."""
        if (ticket := self.tickets.whole.get(entry.request_id)) is None:
            return
        subject = ticket.subject
        ticket.votes.add(entry, subject, self.roster, turn.now.wall_ms)
        is_news = self._note_owners(ticket, turn)
        if not is_news and not self._awaited_roles(ticket.wallet_id):
            return
        for node in refusing_nodes(entry.verdicts, subject):
            self.end_wait(node, ticket.wallet_id, subject.request_id, subject.rejection_id, turn)
        for other in self.tickets.live():
            if other.subject.rejection_id == subject.rejection_id:
                self.judge_again(other, turn)
        if is_news:
            self.verdicts.again_for_payees(subject, turn)

    def _note_owners(self, ticket: Ticket, turn: Turn) -> bool:
        """Store the other owners' refusals of a spend of which this node knows nothing. Return True if there is one."""
        subject = ticket.subject
        known = self.tickets.precedents.refused
        refusing = {name: it for name, it in ticket.votes.verdicts(0).items() if is_owners_refusal(it)}
        is_news = False
        for node in (member.identity for member in subject.wallet.charter.members if refusing):
            verdict = refusing.get(self.roster.name_of(node))
            if verdict is not None and node != self.me and not known.of_spend(node, subject.spend_id):
                at_ms = max(0, verdict.expires_at_ms - VERDICT_LIFE_MS)
                said = Said(node, False, at_ms, self.judge.budget_time(turn.now))
                record = known.record_for(subject, said, turn.now.wall_ms)
                if record is not None and record.psbt_id != NO_ID:
                    turn.store(record, ticket.wallet_id)
                    is_news = True
        return is_news

    def end_wait(
        self, node: bytes, wallet_id: bytes, request_id: bytes, rejection_id: bytes, turn: Turn
    ) -> bool:
        """Store another node's refusal if the policy waits for its role. Return True if that is news."""
        entry = self.roster.node(node)
        unrefused = self._awaited_roles(wallet_id) - self.tickets.refusals.roles(rejection_id, request_id)
        if entry is None or node == self.me or entry.role not in unrefused:
            return False
        turn.store(PeerRefusedRecord(turn.now.wall_ms, request_id, rejection_id, node, entry.role), wallet_id)
        return True

    def judge_again(self, ticket: Ticket, turn: Turn) -> None:
        """Judge a request again after news of the other nodes, unless this node's own log is in doubt."""
        if self.heads.held(ticket.wallet_id) is None:
            self.verdicts.judge_after_votes(ticket, turn)

    def _awaited_roles(self, wallet_id: bytes) -> frozenset[str]:
        profile = self.judge.profiles.profile_for(wallet_id)
        return frozenset() if profile is None else profile.awaited_roles
