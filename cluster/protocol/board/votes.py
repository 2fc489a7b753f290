"""Collects who has approved or refused a request, from the signed messages that coordinators pass on.

A coordinator could as well withhold a vote, so an invalid one is dropped without an error.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field

from cluster.protocol.board.statements import check_signed, parse
from cluster.protocol.messages.changes.board import SignedStatement
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import ApproverReply, Decision, SignedMessage, Verdict
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.messages.spending.signing import SignerWait
from cluster.protocol.messages.status import AirGap
from cluster.protocol.requests.approvals import check_person_about, read_person, read_verdict
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from policy.judging.tags import OWNER_NO

__all__ = ["Votes", "is_owners_refusal", "is_policy_refusal", "verdict_order"]


@dataclass(slots=True)
class Votes:
    """The newest verified verdict of each node and reply of each approver on one request, by roster name."""

    _verdicts: dict[str, Verdict] = field(default_factory=dict)
    _replies: dict[str, ApproverReply] = field(default_factory=dict)
    air_gap: AirGap | None = None
    """What a coordinator claims about the air-gapped signers."""

    def verdicts(self, wall_ms: int) -> dict[str, Verdict]:
        """Return each node's verdict by name, leaving out approvals that have expired."""
        return {
            name: verdict
            for name, verdict in sorted(self._verdicts.items())
            if verdict.decision is not Decision.APPROVE or verdict.expires_at_ms >= wall_ms
        }

    @property
    def has_verdicts(self) -> bool:
        """True once a coordinator has shown a valid verdict."""
        return bool(self._verdicts)

    def waits(self, wall_ms: int) -> tuple[SignerWait, ...]:
        """Return the waits (`quorum.or_after`) that unexpired verdicts report."""
        current = (verdict for verdict in self._verdicts.values() if verdict.expires_at_ms >= wall_ms)
        return tuple(verdict.signer_wait for verdict in current if verdict.signer_wait is not None)

    def replies(self) -> dict[str, bool]:
        """Return each approver's reply by name: True for an approval and False for a rejection."""
        return {name: reply.yes for name, reply in sorted(self._replies.items())}

    def approved_at_ms(self) -> dict[str, int]:
        """Return when each person approved whose last reply is an approval."""
        return {name: reply.said_at_ms for name, reply in sorted(self._replies.items()) if reply.yes}

    def approvers(self) -> list[str]:
        """Return the names of the people whose last reply is an approval, the latest first."""
        latest_first = sorted(self._replies.items(), key=lambda item: -item[1].said_at_ms)
        return [name for name, reply in latest_first if reply.yes]

    def add(self, entry: ActivityEntry, subject: Subject, roster: Roster, wall_ms: int) -> None:
        """Keep the entry's verdicts and replies that are validly signed, about `subject`, and not outdated."""
        for signed in entry.verdicts:
            with suppress(BadMessage):
                self._add_verdict(signed, subject, roster, wall_ms)
        for signed in entry.replies:
            with suppress(BadMessage):
                self._add_reply(signed, subject, roster, wall_ms)
        for rejection in entry.rejections:
            with suppress(BadMessage):
                self._add_rejection(rejection, subject, roster)

    def _add_verdict(self, signed: SignedMessage, subject: Subject, roster: Roster, wall_ms: int) -> None:
        message = read_verdict(signed, subject.wallet.charter, subject.request_id, wall_ms)
        verdict, name = message.body, roster.name_of(message.header.sender)
        assert isinstance(verdict, Verdict)
        if verdict.spend_id != subject.spend_id:
            return  # it may refuse another member's invalid request that only claims this id
        if name not in self._verdicts or verdict_order(verdict) >= verdict_order(self._verdicts[name]):
            self._verdicts[name] = verdict

    def _add_reply(self, signed: SignedMessage, subject: Subject, roster: Roster, wall_ms: int) -> None:
        message, wallet_id = read_person(signed, roster, wall_ms), subject.wallet.wallet_id
        check_person_about(
            message, request_id=subject.request_id, wallet_id=wallet_id, spend_id=subject.spend_id
        )
        reply, name = message.body, roster.name_of(message.header.sender)
        assert isinstance(reply, ApproverReply)
        self._keep(name, reply)

    def _add_rejection(self, signed: SignedStatement, subject: Subject, roster: Roster) -> None:
        statement, body = parse(signed)
        about = statement.cluster_id, statement.wallet_id, statement.subject
        if about != (roster.cluster_id, subject.wallet.wallet_id, subject.request_id):
            return
        if (
            isinstance(body, Rejected)
            and body.spend_id == subject.spend_id
            and roster.person(statement.author)
        ):
            check_signed(signed, statement)
            self._keep(roster.name_of(statement.author), ApproverReply(body.spend_id, False, body.said_at_ms))

    def _keep(self, name: str, reply: ApproverReply) -> None:
        old = self._replies.get(name)
        if old is None or (reply.said_at_ms, not reply.yes) > (old.said_at_ms, not old.yes):
            self._replies[name] = reply


def verdict_order(verdict: Verdict) -> tuple[int, int, int]:
    """Return a key that orders one node's verdicts from the oldest to the newest."""
    return verdict.lineage, verdict.chain_height, verdict.expires_at_ms


def is_owners_refusal(verdict: Verdict) -> bool:
    """Return True if a verdict refuses because the node's owner said no."""
    return verdict.decision is Decision.REFUSE and OWNER_NO in verdict.codes


def is_policy_refusal(verdict: Verdict) -> bool:
    """Return True if a node's policy or owner refuses, and not merely because the request is invalid or has ended."""
    return verdict.decision is Decision.REFUSE and any(code.startswith("policy-") for code in verdict.codes)
