"""Serves approvers: lists the open requests, stores their replies, and relays the replies to every node.

The coordinator decides nothing here. Approvers verify wallets and requests themselves, and nodes trust only an
approver's signature. A reply is stored before it is relayed, and is resent until each node sends a receipt.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from cluster.coordinator.air_gap import air_gap_of
from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import Jobs, JobTrace
from cluster.coordinator.keygens import Keygens
from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.coordinator.news import send_proposal
from cluster.coordinator.node_calls import traffic_of
from cluster.coordinator.presence import Presence
from cluster.coordinator.rejections import may_cover
from cluster.coordinator.send_queues import SendQueues
from cluster.coordinator.signing_replies import SigningReplies
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, Backoff
from cluster.protocol.machine.rejection_store import RejectionStore
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.activity import MAX_VOTES, Activity, ActivityEntry
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Kind,
    NodeStatus,
    OpenList,
    OpenRequest,
    PersonReceipt,
    PersonRelay,
    Propose,
    SignedMessage,
    Status,
    StatusQuery,
)
from cluster.protocol.messages.people import PassedReply
from cluster.protocol.records.journal import ApproverReplyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.approvals import check_person_about, read_person
from cluster.protocol.roster.roster import Roster

MAX_REPLIES = 16
"""The maximum number of replies per approver and request. Beyond it, only a change to a rejection is accepted."""

MAX_LISTED = 512
"""The maximum number of requests listed: open ones first, then the newest of the others."""

ENDED_FOR_MS = 10 * 60_000
"""How long an ended request's receipts are kept, for an approver who replied just before it ended."""

LOOK_EVERY_MS = 100
"""The minimum interval between checks for replies to resend, so that they do not run for every message."""


def _body(reply: Mail) -> ApproverReply:
    assert isinstance(reply.letter.body, ApproverReply)
    return reply.letter.body


def _heeds(job: Job, reply: ApproverReply) -> bool:
    """Return True if the nodes still need a reply. A client must not evade a rejection by withdrawing first."""
    return job.state in {State.OPEN, State.REFUSED} or (job.state == State.CLOSED and not reply.yes)


class PeopleHandler:
    """The part of the coordinator that handles approvers' queries and replies."""

    def __init__(
        self,
        roster: Roster,
        presence: Presence,
        jobs: Jobs,
        wallets: Keygens,
        mailbox: Mailbox,
        rejections: RejectionStore,
    ) -> None:
        self._roster = roster
        self._presence = presence
        self._jobs = jobs
        self._wallets = wallets
        self._signing_replies = SigningReplies(presence)
        self._mailbox = mailbox
        self._rejections = rejections
        self._relays = SendQueues()
        self._ended_at_ms: dict[bytes, int] = {}
        self._checked_at_ms: int | None = None

    @property
    def _replies(self) -> Mapping[bytes, Mapping[bytes, Mail]]:
        return self._mailbox.of(Kind.PERSON_SAYS)

    # Queries from approvers.

    def query(self, message: Message, turn: Turn) -> None:
        """Answer an approver's query for the open requests, a wallet, a request, or a request's status."""
        assert isinstance(message.body, StatusQuery)
        header = message.header
        job, trace = self._jobs.whole.get(header.request_id), self._jobs.trace(header.request_id)
        if trace is not None:
            self._send_outcome(trace, header.sender, turn)
        elif header.request_id != NO_ID and job is None:
            self._signing_replies.reject(message.header, "request-unknown", turn)
        elif job is not None:
            if message.body.want == "request":
                self._send(Kind.PROPOSE, Propose(job.request), job, header.sender, turn)
            self._send_status(job, header.sender, turn)
        elif header.wallet_id != NO_ID:
            if header.wallet_id in self._wallets.listed(whole=True):
                turn.reply(message, Kind.WALLET_SHOWN, self._wallets.shown(header.wallet_id))
        else:
            turn.send(Kind.OPEN_LIST, header.sender, self._list(header.sender))

    def _list(self, person: bytes) -> OpenList:
        # An approver would report a former client's request as a forgery.
        jobs = [job for job in self._jobs.whole.values() if not self._roster.has_left(job.client)]
        jobs.sort(key=lambda job: (job.state != State.OPEN, -job.made_at_ms))
        return OpenList(
            self._wallets.listed(whole=True),
            tuple(
                OpenRequest(job.subject.request_id, job.subject.wallet.wallet_id, job.state)
                for job in jobs[:MAX_LISTED]
            ),
        )

    # Replies from approvers.

    def says(self, message: Message, turn: Turn) -> None:
        """Store and relay an approver's approval or rejection, and respond with the request's status."""
        body, person = message.body, message.header.sender
        assert isinstance(body, ApproverReply)
        job = self._jobs.whole.get(message.header.request_id)
        trace = self._jobs.trace(message.header.request_id)
        if trace is not None:
            self._send_outcome(trace, person, turn)
            return
        if job is None:
            self._signing_replies.reject(message.header, "request-unknown", turn)
            return
        fault = self._fault(message, body, job, turn)
        if fault:
            self._signing_replies.reject(message.header, fault, turn)
            return
        self._receive(message, body, job, turn)
        self._send_status(job, person, turn)

    def held(self, signed: SignedMessage, turn: Turn) -> None:
        """Restore an approver's reply from a node's copy, as if the approver had sent it."""
        message = open_inner(signed, Kind.PERSON_SAYS)
        body = message.body
        assert isinstance(body, ApproverReply)
        job = self._jobs.whole.get(message.header.request_id)
        if job is not None and not self._fault(message, body, job, turn):
            self._receive(message, body, job, turn)

    def _receive(self, message: Message, body: ApproverReply, job: Job, turn: Turn) -> None:
        """Store and relay an approver's reply if it is their newest. At equal timestamps, a rejection wins."""
        old = self._replies.get(job.subject.request_id, {}).get(message.header.sender)
        if old is None or (body.said_at_ms, not body.yes) > (_body(old).said_at_ms, not _body(old).yes):
            turn.store(ApproverReplyRecord(turn.now.wall_ms, message.signed, 0), job.subject.wallet.wallet_id)
            if self._roster.counts_in(message.header.sender, job.wallet_id):
                self._rejections.keep(PassedReply(job.request, message.signed), turn)
            self.send_votes(
                job, job.client, turn
            )  # ahead of the outcome, after which the client stops listening
            self._relay(job, turn)

    def _fault(self, message: Message, body: ApproverReply, job: Job, turn: Turn) -> str:
        """Return the error code for a reply that the nodes would reject, or "" if it is valid."""
        subject = job.subject
        if not _heeds(job, body):
            return f"request-{job.state}"
        try:
            read_person(message.signed, self._roster, turn.now.wall_ms)
            check_person_about(
                message,
                request_id=subject.request_id,
                wallet_id=subject.wallet.wallet_id,
                spend_id=subject.spend_id,
            )
        except BadMessage as bad:
            return bad.code
        old = self._replies.get(subject.request_id, {}).get(message.header.sender)
        is_repeat = old is not None and old.letter.signed == message.signed
        if (
            old is not None
            and old.count >= MAX_REPLIES
            and (body.yes or not _body(old).yes)
            and not is_repeat
        ):
            return "person-too-often"
        return ""

    @property
    def busy(self) -> bool:
        """True if the coordinator still has any approver's reply in memory for relaying to the nodes."""
        return bool(self._replies)

    def who_replied(self, request_id: bytes) -> frozenset[bytes]:
        """Return the identity keys of the approvers who have replied to a request."""
        return frozenset(self._replies.get(request_id, {}))

    def who_rejected(self, request_id: bytes) -> frozenset[bytes]:
        """Return the identity keys of the approvers whose latest reply to a request is a rejection."""
        return frozenset(
            key for key, reply in self._replies.get(request_id, {}).items() if not _body(reply).yes
        )

    def votes(self, job: Job, request: SignedMessage | None = None) -> ActivityEntry:
        """Return an entry with `request`, and with each node's verdict and each approver's reply on `job`."""
        verdicts = tuple(signed for _, signed in job.verdicts.values())
        return ActivityEntry(job.request_id, request, verdicts, self._signed_replies(job.request_id), None)

    def _signed_replies(self, request_id: bytes) -> tuple[SignedMessage, ...]:
        return tuple(mail.letter.signed for mail in self._replies.get(request_id, {}).values())[:MAX_VOTES]

    def send_votes(self, job: Job, addressee: bytes, turn: Turn) -> None:
        """Send a member the verdicts and replies on a request, once it has greeted."""
        if self._presence.has_greeted(addressee):
            votes = Activity(
                (self.votes(job),), more=False, air_gap=air_gap_of(job, self._presence, turn.now)
            )
            turn.send_about(job, Kind.ACTIVITY, addressee, votes)

    def send_replies(self, request_id: bytes, asker: bytes, turn: Turn) -> None:
        """Send the approvers' replies, if there are any, to a request's client or an approver that asks about it."""
        if request_id not in self._replies:
            return
        job, trace = self._jobs.whole.get(request_id), self._jobs.trace(request_id)
        if job is not None and (asker == job.client or self._roster.person(asker) is not None):
            self.send_votes(job, asker, turn)
        elif trace is not None and asker == trace.client and self._presence.has_greeted(asker):
            entry = ActivityEntry(request_id, None, (), self._signed_replies(request_id), None)
            turn.send_about(trace, Kind.ACTIVITY, asker, Activity((entry,), more=False))

    # Receipts from nodes.

    def receipt(self, message: Message, turn: Turn) -> None:
        """Note that a node has received an approver's latest approval or rejection, so as to stop resending it."""
        body, node = message.body, message.header.sender
        assert isinstance(body, PersonReceipt)
        reply = self._replies.get(message.header.request_id, {}).get(body.person)
        if reply is not None and body.said_at_ms >= _body(reply).said_at_ms:
            reply.receipts[node] = message
            self._relays.answered(node, reply.letter.signed.signature, turn.now.monotonic_ms)

    # Timers and node events.

    def tick(self, turn: Turn) -> int | None:
        """Resend the replies that a node has not acknowledged, and return the next wake-up time."""
        now_ms = turn.now.monotonic_ms
        if not self._replies:
            return None
        if self._checked_at_ms is None or now_ms - self._checked_at_ms >= LOOK_EVERY_MS:
            self._checked_at_ms = now_ms
            for request_id in list(self._replies):
                job = self._jobs.whole.get(request_id)
                if job is not None:
                    self._relay(job, turn)
                elif now_ms - self._ended_at_ms.setdefault(request_id, now_ms) >= ENDED_FOR_MS:
                    del self._ended_at_ms[request_id]
                    self._mailbox.drop(Kind.PERSON_SAYS, request_id)
        return (
            min([self._checked_at_ms + FIRST_PAUSE_MS, *self._relays.tick(turn)]) if self._replies else None
        )

    def greeted(self, node: bytes) -> None:
        """Arrange to resend all approvers' replies to a node that restarted and may have lost them."""
        for replies in self._replies.values():
            for reply in replies.values():
                reply.receipts.pop(node, None)
        self._relays.restarted(node)
        self.reconnected(node)

    def reconnected(self, node: bytes) -> None:
        """End the pauses before the replies that a node lacks are sent again."""
        for replies in self._replies.values():
            for reply in replies.values():
                reply.backoffs.pop(node, None)
        self._checked_at_ms = None

    def has_backlog(self, node: bytes) -> bool:
        """Return True if a node has yet to confirm an approver's rejection of an open request."""
        for request_id, replies in self._replies.items():
            job = self._jobs.whole.get(request_id)
            if job is None or job.state != State.OPEN or node not in job.nodes:
                continue
            if node in job.verdicts and job.verdicts[node][0].spend_id != job.subject.spend_id:
                continue  # the node did not take this request
            counted = (mail for who, mail in replies.items() if self._roster.counts_in(who, job.wallet_id))
            if any(not _body(mail).yes and node not in mail.receipts for mail in counted):
                return True
        return False

    def brief(self, job: Job, node: bytes, turn: Turn) -> None:
        """Send an air-gapped signer a request, all approvers' replies to it, and other nodes' objections."""
        self._send(Kind.PROPOSE, Propose(job.request), job, node, turn)
        if (objections := job.objections(turn.now)) is not None:
            self._send(Kind.ACTIVITY, objections, job, node, turn)
        for reply in self._replies.get(job.request_id, {}).values():
            self._send(Kind.PERSON_RELAY, PersonRelay(reply.letter.signed), job, node, turn)

    def send_rejections(self, approved: Job, node: bytes, turn: Turn) -> None:
        """Send a node that is about to sign the rejections that still wait for it, whatever its windows.

        Those of other requests count too, since a rejection covers its transaction and its payees. This is all
        that a node gets which does not read `Rejections`.
        """
        for request_id, replies in self._replies.items():
            job = self._jobs.whole.get(request_id)
            if job is None or not job.is_rejected or node not in job.nodes:
                continue
            if node in job.verdicts and job.verdicts[node][0].spend_id != job.subject.spend_id:
                continue  # the node did not take this request
            for reply in replies.values():
                is_due = node not in reply.backoffs or reply.backoffs[node].is_due(turn.now.monotonic_ms)
                is_unsent = node not in reply.receipts and (
                    is_due or may_cover(job.request, job.subject.spend_id, approved.subject)
                )
                # A proposal would open a closed request at a node that never had it.
                is_known = node in job.verdicts or job.state != State.CLOSED
                if is_unsent and is_known and not _body(reply).yes and _heeds(job, _body(reply)):
                    self._send_reply(node, job, reply, turn)

    def _relay(self, job: Job, turn: Turn) -> None:
        replies = self._replies.get(job.request_id, {})
        job.is_rejected = not all(_body(reply).yes for reply in replies.values())
        for person, reply in replies.items():
            for node in (member.identity for member in job.subject.wallet.charter.members):
                if self._lacks(node, job, reply, turn):
                    send, key = partial(self._send_queued, node, job, reply), reply.letter.signed.signature
                    self._relays.add(node, traffic_of(job, turn.now), person, key, send, turn)

    def _send_queued(self, node: bytes, job: Job, reply: Mail, turn: Turn) -> int:
        is_latest = self._replies.get(job.request_id, {}).get(reply.letter.header.sender) is reply
        if not is_latest or not self._lacks(node, job, reply, turn):
            return 0
        return self._send_reply(node, job, reply, turn)

    @staticmethod
    def _send_reply(node: bytes, job: Job, reply: Mail, turn: Turn) -> int:
        size = 0 if node in job.verdicts else send_proposal(job, job.request, node, turn)
        size += len(turn.send_about(job, Kind.PERSON_RELAY, node, PersonRelay(reply.letter.signed)).letter)
        backoff = reply.backoffs.setdefault(node, Backoff())
        if job.is_urgent:
            backoff.reset()
        backoff.sent(turn.now.monotonic_ms, size)
        return size

    def _lacks(self, node: bytes, job: Job, reply: Mail, turn: Turn) -> bool:
        """Return True if a node is online, and is due to be sent an approver's decision on this request.

        A node normally gets the decision only after it has sent its verdict. A refused request collects no more
        verdicts, so there the decision goes to the nodes without one too.
        """
        now_ms = turn.now.monotonic_ms
        if node in reply.receipts or not _heeds(job, _body(reply)) or not self._presence.online(node, now_ms):
            return False
        if node in reply.backoffs and not reply.backoffs[node].is_due(now_ms):
            return False
        if node in job.verdicts:
            return job.verdicts[node][0].spend_id == job.subject.spend_id
        return job.state == State.REFUSED

    def _send_status(self, job: Job, person: bytes, turn: Turn) -> None:
        """Send an approver a request's status, including which nodes have confirmed receiving their decision."""
        self.send_replies(job.request_id, person, turn)
        nodes = tuple(
            NodeStatus(
                member.identity,
                self._signing_replies.reach(job, member.identity, turn.now),
                job.verdicts[member.identity][1] if member.identity in job.verdicts else None,
                self._receipt_of(job.subject.request_id, person, member.identity),
            )
            for member in job.subject.wallet.charter.members
        )
        self._send(Kind.STATUS, Status(job.state_now(turn.now), job.codes, nodes), job, person, turn)

    def _send_outcome(self, trace: JobTrace, person: bytes, turn: Turn) -> None:
        """Send an approver the outcome of an ended request."""
        nodes = tuple(
            NodeStatus(
                member.identity,
                "online" if self._presence.online(member.identity, turn.now.monotonic_ms) else "unreachable",
                None,
                self._receipt_of(trace.request_id, person, member.identity),
            )
            for member in self._wallets.wallets[trace.wallet_id].charter.members
        )
        status = Status(trace.state, trace.codes, nodes)
        turn.send_about(trace, Kind.STATUS, person, status)

    def _receipt_of(self, request_id: bytes, person: bytes, node: bytes) -> SignedMessage | None:
        reply = self._replies.get(request_id, {}).get(person)
        return reply.receipts[node].signed if reply is not None and node in reply.receipts else None

    def _send(
        self,
        kind: Kind,
        body: Propose | PersonRelay | Status | Activity,
        job: Job,
        addressee: bytes,
        turn: Turn,
    ) -> None:
        turn.send_about(job, kind, addressee, body)

    # State changes.

    def apply(self, entry: Body) -> None:
        """Update the stored replies from one record, either newly written or replayed at start."""
        if isinstance(entry, ApproverReplyRecord):
            message = open_inner(entry.word, Kind.PERSON_SAYS)
            if not self._roster.has_left(message.header.sender):
                self._mailbox.put(message, message.header.request_id)
