"""Serves approvers: lists the open requests, stores their approvals, and relays these to every node.

The coordinator decides nothing here. Approvers verify wallets and requests themselves, and nodes trust only an
approver's signature. An approval is stored before it is relayed, and is resent until each node sends a receipt.
Rejections travel on the board, and are only shown here.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from cluster.coordinator.mailbox import Mail, Mailbox
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import Jobs, JobTrace
from cluster.coordinator.signing.news import send_proposal
from cluster.coordinator.signing.node_calls import traffic_of
from cluster.coordinator.signing.send_queues import SendQueues
from cluster.coordinator.signing.signing_replies import SigningReplies, air_gap_of
from cluster.coordinator.wallets.keygens import Keygens
from cluster.protocol.board.board import Board
from cluster.protocol.board.rejections import rejections_of
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, Backoff
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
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
from cluster.protocol.messages.spending.activity import MAX_VOTES, Activity, ActivityEntry
from cluster.protocol.records.journal import ApproverReplyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.approvals import check_person_about, read_approval_by_person
from cluster.protocol.roster.roster import Roster

MAX_REPLIES = 16
"""The maximum number of approvals per approver and request."""

MAX_LISTED = 512
"""The maximum number of requests listed: open ones first, then the newest of the others."""

ENDED_FOR_MS = 10 * 60_000
"""How long an ended request's receipts are kept, for an approver who replied just before it ended."""

LOOK_EVERY_MS = 100
"""The minimum interval between checks for replies to resend, so that they do not run for every message."""

_HEEDING = frozenset({State.OPEN, State.REFUSED})
"""The states in which the nodes still need an approval."""


def _body(reply: Mail) -> ApproverReply:
    assert isinstance(reply.letter.body, ApproverReply)
    return reply.letter.body


class PeopleHandler:
    """The part of the coordinator that handles approvers' queries and replies."""

    def __init__(
        self,
        roster: Roster,
        presence: Presence,
        jobs: Jobs,
        wallets: Keygens,
        mailbox: Mailbox,
        board: Board,
    ) -> None:
        self._roster = roster
        self._presence = presence
        self._jobs = jobs
        self._wallets = wallets
        self._signing_replies = SigningReplies(presence)
        self._mailbox = mailbox
        self._board = board
        self._relays = SendQueues()
        self._ended_at_ms: dict[bytes, int] = {}
        self._checked_at_ms: int | None = None
        board.watch([StatementKind.REJECTION], self._rejected)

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
        jobs = [job for job in self._jobs.whole.values() if not self._roster.standing(job.client).is_gone]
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
        """Store and relay an approver's approval, and respond with the request's status."""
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
        fault = self._fault(message, job, turn)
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
        if job is not None and not self._fault(message, job, turn):
            self._receive(message, body, job, turn)

    def _receive(self, message: Message, body: ApproverReply, job: Job, turn: Turn) -> None:
        """Store and relay an approver's approval if it is their newest."""
        old = self._replies.get(job.subject.request_id, {}).get(message.header.sender)
        if old is None or body.said_at_ms > _body(old).said_at_ms:
            turn.store(ApproverReplyRecord(turn.now.wall_ms, message.signed, 0), job.subject.wallet.wallet_id)
            # This goes ahead of the outcome, after which the client stops listening.
            self.send_votes(job, job.client, turn)
            self._relay(job, turn)

    def _rejected(self, statements: Sequence[Kept], turn: Turn) -> None:
        """Show a request's client who has rejected it, ahead of the outcome."""
        for request_id in dict.fromkeys(kept.subject for kept in statements):
            if (job := self._jobs.whole.get(request_id)) is not None and self.who_rejected(request_id):
                job.is_rejected = True
                self.send_votes(job, job.client, turn)

    def _fault(self, message: Message, job: Job, turn: Turn) -> str:
        """Return the error code for a reply that the nodes would reject, or "" if it is valid."""
        subject = job.subject
        if job.state not in _HEEDING:
            return f"request-{job.state}"
        try:
            read_approval_by_person(message.signed, self._roster, turn.now.wall_ms)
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
        if old is not None and old.count >= MAX_REPLIES and not is_repeat:
            return "person-too-often"
        return ""

    @property
    def busy(self) -> bool:
        """True if the coordinator still has any approver's reply in memory for relaying to the nodes."""
        return bool(self._replies)

    def who_replied(self, request_id: bytes) -> frozenset[bytes]:
        """Return the identity keys of the approvers who have replied to a request."""
        return self.who_rejected(request_id).union(self._replies.get(request_id, {}))

    def who_rejected(self, request_id: bytes) -> frozenset[bytes]:
        """Return the identity keys of the approvers who reject a request."""
        return frozenset(rejections_of(self._board, request_id))

    def votes(self, job: Job, request: SignedMessage | None = None) -> ActivityEntry:
        """Return an entry with `request`, and with each node's verdict and each approver's reply on `job`."""
        verdicts = tuple(signed for _, signed in job.verdicts.values())
        return self._entry(job.request_id, request, verdicts)

    def _entry(
        self, request_id: bytes, request: SignedMessage | None, verdicts: tuple[SignedMessage, ...]
    ) -> ActivityEntry:
        approvals = tuple(mail.letter.signed for mail in self._replies.get(request_id, {}).values())
        rejections = tuple(kept.signed for kept in rejections_of(self._board, request_id).values())
        return ActivityEntry(
            request_id, request, verdicts, approvals[:MAX_VOTES], None, rejections[:MAX_VOTES]
        )

    def send_votes(self, job: Job, addressee: bytes, turn: Turn) -> None:
        """Send a member the verdicts and replies on a request, once it has greeted."""
        if self._presence.has_greeted(addressee):
            votes = Activity(
                (self.votes(job),), more=False, air_gap=air_gap_of(job, self._presence, turn.now)
            )
            turn.send_about(job, Kind.ACTIVITY, addressee, votes)

    def send_replies(self, request_id: bytes, asker: bytes, turn: Turn) -> None:
        """Send the approvers' replies, if there are any, to a request's client or an approver that asks about it."""
        if not self.who_replied(request_id):
            return
        job, trace = self._jobs.whole.get(request_id), self._jobs.trace(request_id)
        if job is not None and (asker == job.client or self._roster.person(asker) is not None):
            self.send_votes(job, asker, turn)
        elif trace is not None and asker == trace.client and self._presence.has_greeted(asker):
            entry = self._entry(request_id, None, ())
            turn.send_about(trace, Kind.ACTIVITY, asker, Activity((entry,), more=False))

    # Receipts from nodes.

    def receipt(self, message: Message, turn: Turn) -> None:
        """Note that a node has received an approver's latest approval, so as to stop resending it."""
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

    def brief(self, job: Job, node: bytes, turn: Turn) -> None:
        """Send an air-gapped signer a request, all approvals of it, and other nodes' objections."""
        self._send(Kind.PROPOSE, Propose(job.request), job, node, turn)
        if (objections := job.objections(turn.now)) is not None:
            self._send(Kind.ACTIVITY, objections, job, node, turn)
        for reply in self._replies.get(job.request_id, {}).values():
            self._send(Kind.PERSON_RELAY, PersonRelay(reply.letter.signed), job, node, turn)

    def _relay(self, job: Job, turn: Turn) -> None:
        replies = self._replies.get(job.request_id, {})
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
        if node in reply.receipts or job.state not in _HEEDING or not self._presence.online(node, now_ms):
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
            assert isinstance(message.body, ApproverReply)
            request_id, person = message.header.request_id, message.header.sender
            if message.body.yes and not self._roster.standing(person).is_gone:
                self._mailbox.put(message, request_id)
            elif person in self._replies.get(request_id, {}):  # a rejection from before the board
                self._mailbox.drop(Kind.PERSON_SAYS, request_id, person)
