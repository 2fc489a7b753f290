"""The approvers' signed rejections of the last 7 days, each with its request, which nodes and coordinators pass on.

No relayer is believed. The approver's signature covers the time and the request id, and that id covers the PSBT.
An approval is kept only beside the rejection that it takes back, so that a replay cannot revive that.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace

from msgspec import structs

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner, stored_message
from cluster.protocol.messages.kinds import ApproverReply, Header, Kind, Request, SignedMessage
from cluster.protocol.messages.people import PassedReply
from cluster.protocol.records.log import Body
from cluster.protocol.records.precedents import KeptReplyRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.approvals import check_cluster
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.intents import read_intent
from cluster.protocol.requests.precedents import BINDS_MS, MAX_CHANGES, most_refusals
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.requests.psbt_id import without_signing_fields
from cluster.protocol.requests.subject import Subject, read_once, request_id_of
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash


def reply_id(passed: PassedReply) -> bytes:
    """Return the id by which machines offer and confirm a reply."""
    return tagged_hash("assent/rejection/reply", passed.reply.letter)[:16]


@dataclass(frozen=True, slots=True)
class KeptReply:
    """A reply with its request. `id` identifies the reply, and `topic` its approver and PSBT."""

    passed: PassedReply
    header: Header
    body: ApproverReply
    id: bytes
    topic: bytes
    is_proof: bool

    @classmethod
    def of(cls, passed: PassedReply) -> KeptReply:
        """Decode a reply and a request that have been verified."""
        reply = stored_message(passed.reply)
        request = stored_message(passed.request).body
        assert isinstance(reply.body, ApproverReply)
        assert isinstance(request, Request)
        psbt = without_signing_fields(request.psbt)
        topic = tagged_hash("assent/rejection/topic", reply.header.sender, reply.body.spend_id, psbt)
        return cls(passed, reply.header, reply.body, reply_id(passed), topic, is_proof(request.psbt))


@dataclass(frozen=True, slots=True)
class Rejection:
    """An approver's latest rejection of one PSBT, and the later approval, if any, that took it back."""

    refusal: KeptReply
    approval: KeptReply | None
    changes: int
    counts_until_ms: int
    """Until when it counts against its approver's limits. Backdating it does not shorten that."""

    @property
    def person(self) -> bytes:
        """The approver's identity key."""
        return self.refusal.header.sender

    @property
    def replies(self) -> tuple[KeptReply, ...]:
        """The signed replies, the older first."""
        return (self.refusal,) if self.approval is None else (self.refusal, self.approval)


def open_reply(signed: SignedMessage, roster: Roster, latest_ms: int) -> Message:
    """Decode a reply, which may have expired. Raise BadMessage unless an approver gave it, by `latest_ms`."""
    reply = open_inner(signed, Kind.PERSON_SAYS)
    header = reply.header
    assert isinstance(reply.body, ApproverReply)
    check_cluster(reply, roster)
    if roster.person(header.sender) is None or not roster.counts_in(header.sender, header.wallet_id):
        raise BadMessage("person-stranger", "the reply is not from an approver of this wallet")
    if reply.body.said_at_ms > latest_ms:
        raise BadMessage("person-clock", "the reply is dated in the future; check both clocks")
    return reply


def check_passed(passed: PassedReply, roster: Roster, latest_ms: int) -> None:
    """Raise BadMessage unless an approver gave this reply to this request, by `latest_ms`. Both may have expired."""
    reply = open_reply(passed.reply, roster, latest_ms)
    assert isinstance(reply.body, ApproverReply)
    request = open_inner(passed.request, Kind.REQUEST)
    body, client = request.body, request.header.sender
    assert isinstance(body, Request)
    if roster.role_of(client) not in {"client", "node"} and not roster.has_left(client):
        raise BadMessage("request-stranger", "the request is not from a present or former client")
    # The id in the request's header is only the client's claim.
    intent = None if body.intent is None else read_intent(body.intent, roster.cluster_id)
    if request_id_of(reply.body.spend_id, client, body.client_nonce, intent, body) != reply.header.request_id:
        raise BadMessage("person-request", "the reply is for another request")


def read_answered(reply: KeptReply, wallet: Wallet) -> Subject | None:
    """Return the request that a reply answers, or None if this node cannot parse it."""
    request = stored_message(reply.passed.request)
    assert isinstance(request.body, Request)
    # `check_passed` cannot check the leaf, so the client could have signed a copy with another.
    for leaf in dict.fromkeys((request.body.leaf, *wallet.routes)):
        with suppress(BadRequest):
            subject = read_once(wallet, structs.replace(request.body, leaf=leaf), request.header.sender)
            if subject.request_id == reply.header.request_id:
                return subject
    return None


class RejectionStore:
    """The rejections that one machine keeps, by topic. Only records change it."""

    def __init__(self) -> None:
        self.by_topic: dict[bytes, Rejection] = {}

    def running(self, wall_ms: int) -> list[Rejection]:
        """Return the rejections whose 7 days have not ended, also those that were taken back."""
        kept = self.by_topic.values()
        return [rejection for rejection in kept if wall_ms < rejection.refusal.body.said_at_ms + BINDS_MS]

    def of_spend(self, spend_id: bytes) -> list[Rejection]:
        """Return the rejections of one transaction or invoice."""
        return [kept for kept in self.by_topic.values() if kept.refusal.body.spend_id == spend_id]

    def is_taken_back(self, reply: Message) -> bool:
        """Return True for a rejection that its approver is known to have taken back."""
        body, header = reply.body, reply.header
        assert isinstance(body, ApproverReply)
        return not body.yes and any(
            kept.approval is not None and body.said_at_ms < kept.approval.body.said_at_ms
            for kept in self.of_spend(body.spend_id)
            if (kept.person, kept.refusal.header.request_id) == (header.sender, header.request_id)
        )

    def keep(self, passed: PassedReply, turn: Turn) -> None:
        """Store a verified reply if it is a new rejection, or takes one back."""
        new = KeptReply.of(passed)
        if self._is_news(new, turn.now.wall_ms):
            turn.store(KeptReplyRecord(turn.now.wall_ms, passed), new.header.wallet_id)

    def _is_news(self, new: KeptReply, wall_ms: int) -> bool:
        at_ms = new.body.said_at_ms
        if wall_ms >= at_ms + BINDS_MS:
            return False
        old = self.by_topic.get(new.topic)
        if old is None or at_ms >= old.refusal.body.said_at_ms + BINDS_MS:
            return not new.body.yes and self._has_room(new, wall_ms)
        if old.approval is not None:
            return not new.body.yes and at_ms >= old.approval.body.said_at_ms
        return at_ms > old.refusal.body.said_at_ms and old.changes < MAX_CHANGES

    def _has_room(self, new: KeptReply, wall_ms: int) -> bool:
        def is_alike(kept: Rejection) -> bool:
            return kept.person == new.header.sender and kept.refusal.is_proof == new.is_proof

        # One more than a node keeps, so that a newcomer also refuses every payee.
        most = most_refusals(of_proofs=new.is_proof) + 1
        running = sum(map(is_alike, self.running(wall_ms)))
        # A machine that was off gets the rejections of two weeks within one.
        return running < most and sum(map(is_alike, self._counted(wall_ms))) < 2 * most

    def _counted(self, wall_ms: int) -> list[Rejection]:
        return [kept for kept in self.by_topic.values() if wall_ms < kept.counts_until_ms]

    def apply(self, entry: Body) -> None:
        """Apply a new or replayed record."""
        if isinstance(entry, SnapshotRecord):
            self.by_topic = {kept.refusal.topic: kept for kept in self._counted(entry.at_ms)}
        elif isinstance(entry, KeptReplyRecord):
            new = KeptReply.of(entry.passed)
            old = self.by_topic.get(new.topic)
            if not new.body.yes:
                until_ms = max(entry.at_ms, new.body.said_at_ms) + BINDS_MS
                changes = 0 if old is None else old.changes + 1
                self.by_topic[new.topic] = Rejection(new, None, changes, until_ms)
            elif old is not None:
                self.by_topic[new.topic] = replace(old, approval=new, changes=old.changes + 1)

    def needs(self, entry: Body) -> bool:
        """Return False for a reply that a later one has replaced, or that no longer counted at the last snapshot."""
        replies = (reply.passed for kept in self.by_topic.values() for reply in kept.replies)
        return not isinstance(entry, KeptReplyRecord) or entry.passed in replies
