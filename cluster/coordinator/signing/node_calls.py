"""Sends the nodes proposals, nonce requests and orders, and repeats them until they are answered."""

from __future__ import annotations

from functools import partial

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job, Session, State
from cluster.coordinator.signing.news import PaymentNotifier, send_proposal
from cluster.coordinator.signing.send_queues import SendQueues, Traffic
from cluster.protocol.machine.pacing import LONGEST_PAUSE_MS
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, Header, Kind, NonceRequest
from cluster.protocol.requests.approvals import NONCE_LIFE_MS


class NodeCalls:
    """Paces the signing messages that a node must answer."""

    def __init__(self, presence: Presence, news: PaymentNotifier) -> None:
        self._news = news
        self._presence = presence
        self._proposals = SendQueues()
        self._nonce_requests = SendQueues()

    def propose_unread(self, request: Message, node: bytes, turn: Turn) -> bool:
        """Propose a request that is not parsed yet. Return False, and send nothing, if it would have to wait."""
        header = request.header
        if not self._proposals.is_free(node, Traffic.NEW, turn.now.monotonic_ms):
            return False
        send = partial(send_proposal, header, request.signed, node)
        self._proposals.add(node, Traffic.NEW, header.sender, header.request_id, send, turn)
        return True

    def propose_first(self, job: Job, node: bytes, turn: Turn) -> None:
        """Propose a request to a node for the first time, even if it seems offline or the request fails meanwhile."""
        job.unproposed.add(node)
        self.propose(job, node, turn)

    def propose(self, job: Job, node: bytes, turn: Turn) -> None:
        """Ask a node for its verdict."""
        if job.backoff(Kind.PROPOSE, node).is_due(turn.now.monotonic_ms):
            send = partial(self._send_proposal, job, node)
            self._proposals.add(node, traffic_of(job, turn.now), job.client, job.request_id, send, turn)

    def ask_nonces(self, job: Job, node: bytes, turn: Turn) -> None:
        """Ask a node that has approved for fresh nonces."""
        if job.backoff(Kind.NONCE_REQUEST, node).is_due(turn.now.monotonic_ms):
            send = partial(self._send_nonce_request, job, node)
            self._nonce_requests.add(node, traffic_of(job, turn.now), job.client, job.request_id, send, turn)

    def order(self, job: Job, session: Session, node: bytes, turn: Turn) -> None:
        """Ask a signer for its partial signatures. This needs no window, since each order follows its own nonces."""
        session_id = session.session_id
        sent = turn.send_about(
            job, Kind.ORDER, node, session.order, session_id=session_id, life_ms=NONCE_LIFE_MS
        )
        _note_sent(job, Kind.ORDER, node, len(sent.letter), turn.now, session_id)

    def observe(self, header: Header, now_ms: int) -> None:
        """Free the places of the messages that a node's message answers."""
        if header.kind in {Kind.VERDICT, Kind.HELD_FINAL}:
            self._proposals.answered(header.sender, header.request_id, now_ms)
        if header.kind in {Kind.VERDICT, Kind.NONCES, Kind.GONE}:
            self._nonce_requests.answered(header.sender, header.request_id, now_ms)

    @staticmethod
    def busy(job: Job, node: bytes, retry_after_ms: int, now_ms: int) -> None:
        """Postpone the next proposal to a node that replied `Busy`.

        The proposal keeps its place in the window, since the next ones would get the same reply. The pause grows
        more slowly than after silence, because a node that starts is busy for only a few seconds.
        """
        backoff = job.backoff(Kind.PROPOSE, node)
        backoff.due_ms = now_ms + min(max(retry_after_ms, backoff.pause_ms // 4), LONGEST_PAUSE_MS)

    def restarted(self, node: bytes) -> None:
        """Stop waiting for the answers of a node that has restarted."""
        self._proposals.restarted(node)
        self._nonce_requests.restarted(node)

    def tick(self, turn: Turn) -> list[int]:
        """Send the queued messages that the windows allow, and return the times at which more may follow."""
        return self._nonce_requests.tick(turn) + self._proposals.tick(turn)

    def _send_proposal(self, job: Job, node: bytes, turn: Turn) -> int:
        is_wanted = job.wants_verdict(node, turn.now) and self._may_send(job, Kind.PROPOSE, node, turn.now)
        if not is_wanted and node not in job.unproposed:
            return 0
        job.unproposed.discard(node)
        self._news.before_asking((node,), turn)
        size = send_proposal(job, job.request, node, turn)
        _note_sent(job, Kind.PROPOSE, node, size, turn.now)
        return size

    def _send_nonce_request(self, job: Job, node: bytes, turn: Turn) -> int:
        is_wanted = job.current is None and not job.has_nonces(node, turn.now)
        if not is_wanted or not self._may_send(job, Kind.NONCE_REQUEST, node, turn.now):
            return 0
        body = NonceRequest(len(job.sessions))
        size = len(turn.send_about(job, Kind.NONCE_REQUEST, node, body, life_ms=NONCE_LIFE_MS).letter)
        _note_sent(job, Kind.NONCE_REQUEST, node, size, turn.now)
        return size

    def _may_send(self, job: Job, kind: Kind, node: bytes, now: Now) -> bool:
        return (
            job.state == State.OPEN
            and not job.is_sending
            and self._presence.online(node, now.monotonic_ms)
            and job.backoff(kind, node).is_due(now.monotonic_ms)
        )


def traffic_of(job: Job, now: Now) -> Traffic:
    """Return the queue for the messages about a request."""
    if job.is_urgent:
        return Traffic.URGENT
    return Traffic.NEW if job.is_new(now) else Traffic.BACKLOG


def _note_sent(job: Job, kind: Kind, node: bytes, size: int, now: Now, session_id: bytes = NO_ID) -> None:
    backoff = job.backoff(kind, node, session_id)
    if job.is_urgent:
        backoff.reset()
    backoff.sent(now.monotonic_ms, size)
