"""The approvals of owners and approvers that one node has stored, up to a place in its log."""

from __future__ import annotations

from cluster.features.audit.record_logs import Entry
from cluster.features.audit.run import Run
from cluster.features.audit.standing import Standing
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import ApproverReply
from cluster.protocol.records.journal import AnswerRecord, ApproverReplyRecord, UnlockedAnswerRecord
from cluster.protocol.requests.approvals import read_person
from policy.profile.actions import Ask


class Replies:
    """Who has approved each spend or proof, by spend id. An approval counts here even if it has since expired.

    Approvers sign theirs, which count while the node takes them for members and has not suspended them. For the
    owner's, there is only the node's own record.
    """

    def __init__(self, run: Run, node: bytes) -> None:
        self._roster, self._standing = run.roster, Standing(run, node)
        self._approvers: dict[bytes, dict[bytes, bytes]] = {}
        """The wallet id of each approval, by spend id and approver."""
        self.by_owner: set[bytes] = set()
        self.with_passphrase: set[bytes] = set()

    def apply(self, entry: Entry) -> None:
        """Take the log's next record."""
        self._standing.apply(entry)
        if isinstance(body := entry.body, AnswerRecord) and body.yes:
            self.by_owner.add(body.spend_id)
            if not isinstance(body, UnlockedAnswerRecord):
                self.with_passphrase.add(body.spend_id)
        elif isinstance(body, ApproverReplyRecord):
            self._add_approver(body)

    def meet(self, ask: Ask, spend_id: bytes, *, by_owner: bool) -> bool:
        """Return True if a spend has the approvals that `ask` demands."""
        people = [
            person.roles
            for who, wallet_id in self._approvers.get(spend_id, {}).items()
            if self._standing.counts(who, wallet_id)
            and (person := self._standing.roster_store.roster.person(who))
        ]
        return (
            (by_owner or not ask.owner)
            and len(people) >= ask.distinct
            and all(sum(role in roles for roles in people) >= need for role, need in ask.people.groups)
        )

    def _add_approver(self, record: ApproverReplyRecord) -> None:
        try:
            message = read_person(record.word, self._roster, record.at_ms)
        except BadMessage:
            return  # N6 reports it
        reply, header = message.body, message.header
        if isinstance(reply, ApproverReply) and reply.yes:
            self._approvers.setdefault(reply.spend_id, {})[header.sender] = header.wallet_id
