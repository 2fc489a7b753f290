"""The approvals of owners and approvers that one node has stored, up to a place in its log."""

from __future__ import annotations

from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import ApproverReply
from cluster.protocol.records.journal import AnswerRecord, ApproverReplyRecord, UnlockedAnswerRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.approvals import read_person
from cluster.protocol.roster.roster import Roster
from policy.profile.actions import Ask


class Replies:
    """Who has approved each spend or proof, by spend id. An approval counts here even if it has since expired.

    Approvers sign theirs. For the owner's, there is only the node's own record.
    """

    def __init__(self) -> None:
        self._roles: dict[bytes, dict[bytes, tuple[str, ...]]] = {}
        self.by_owner: set[bytes] = set()
        self.with_passphrase: set[bytes] = set()

    def apply(self, body: Body, roster: Roster) -> None:
        """Take the log's next record."""
        if isinstance(body, AnswerRecord) and body.yes:
            self.by_owner.add(body.spend_id)
            if not isinstance(body, UnlockedAnswerRecord):
                self.with_passphrase.add(body.spend_id)
        elif isinstance(body, ApproverReplyRecord):
            self._add_approver(body, roster)

    def meet(self, ask: Ask, spend_id: bytes, *, by_owner: bool) -> bool:
        """Return True if a spend has the approvals that `ask` demands."""
        people = self._roles.get(spend_id, {}).values()
        return (
            (by_owner or not ask.owner)
            and len(people) >= ask.distinct
            and all(sum(role in roles for roles in people) >= need for role, need in ask.people.groups)
        )

    def _add_approver(self, record: ApproverReplyRecord, roster: Roster) -> None:
        try:
            message = read_person(record.word, roster, record.at_ms)
        except BadMessage:
            return  # N6 reports it
        reply, person = message.body, roster.person(message.header.sender)
        if isinstance(reply, ApproverReply) and reply.yes and person is not None:
            self._roles.setdefault(reply.spend_id, {})[person.identity] = person.roles
