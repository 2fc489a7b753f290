"""The coordinator's signing flow: accept a request, propose it, and handle timeouts.

The coordinator makes no decision about money. It only relays messages, chooses the signers and aggregates their
partial signatures.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.asking import ProposalFanout
from cluster.coordinator.signing.choice import QuorumSelector
from cluster.coordinator.signing.fitting import BEHIND, COIN_BYTES, MISPLACED_ORDER, fault_of, is_too_large
from cluster.coordinator.signing.held_requests import HeldRequests
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import SENSELESS, Jobs, JobTrace
from cluster.coordinator.signing.news import PaymentNotifier
from cluster.coordinator.signing.node_answers import NodeAnswers
from cluster.coordinator.signing.node_calls import NodeCalls
from cluster.coordinator.signing.sessions import Sessions
from cluster.coordinator.signing.signing_replies import SigningReplies
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, header_of
from cluster.protocol.messages.kinds import MAX_INPUTS, Busy, Cosigned, Header, Kind, Request
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.records.journal import ClosedRecord, CosigningRecord, RequestRecord
from cluster.protocol.records.past import RecordLog
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import carries_order
from cluster.protocol.requests.request_store import Purpose
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

LOOK_EVERY_MS = 100
"""The minimum interval between timeout checks, so that they do not run for every incoming message.

Each open request adds a millisecond, so the checks take the same share of the CPU under any backlog.
"""


class SigningHandler:
    """The part of the coordinator that handles signing requests."""

    heed_stops: Callable[[Job, Turn], None]
    """Applies the withdrawals and refusals that came before a request. `RequestStops` sets this."""

    def __init__(
        self, roster: Roster, presence: Presence, wallets: Mapping[bytes, Wallet], chain: RecordLog
    ) -> None:
        self._roster = roster
        self._presence = presence
        self._wallets = wallets
        self.jobs = Jobs(wallets, chain)
        self._replies = SigningReplies(presence)
        self.news = PaymentNotifier()
        self.calls = NodeCalls(presence, self.news)
        self.choice = choice = QuorumSelector(roster, presence)
        self._asking = ProposalFanout(presence, choice, self.calls, self.news)
        self.sessions = Sessions(self.jobs, choice, self._asking, self._replies, self.calls)
        self.answers = NodeAnswers(
            roster, wallets, self.jobs, self.sessions, self._asking, self.calls, self.news, self._replies
        )
        self.held = HeldRequests(roster, wallets, self.jobs, self.sessions)
        self._checked_at_ms: int | None = None
        self._asked: dict[bytes, tuple[int, dict[bytes, bool]]] = {}

    # Messages from clients.

    def request(self, message: Message, turn: Turn, *, is_withdrawn: bool = False) -> None:
        """Store a client's signing request and forward it to the nodes. To save time, its PSBT may be parsed later."""
        header = message.header
        if self._send_status(message, turn):
            return
        if is_withdrawn:
            self._replies.reject(header, WITHDRAWN, turn)
            return
        if carries_order(message):
            self._replies.reject(header, MISPLACED_ORDER, turn)
            return
        wallet = self._wallets.get(header.wallet_id)
        if wallet is None or not wallet.may_sign:
            if self._presence.may_restore(header.wallet_id, self._roster):
                # the coordinator lost its data, and the nodes may restore the wallet
                self._busy(header, turn)
            else:
                self._replies.reject(header, "request-wallet", turn)
            return
        if not self.jobs.has_capacity(header.sender, turn.now.wall_ms, Purpose.of(message)):
            self._busy(header, turn)
            return
        code = "" if self._is_read_later(wallet, message, turn) else fault_of(wallet, message)
        if code:
            self._decline(header, code, turn)
            return
        assert isinstance(message.body, Request)
        turn.store(RequestRecord(turn.now.wall_ms, message.signed), header.wallet_id)
        asked = self._asking.first(wallet, wallet.routes[message.body.leaf], turn.now)
        self.news.before_asking(asked, turn)
        was_sent = {node: self.calls.propose_unread(message, node, turn) for node in asked}
        self._asked[header.request_id] = (turn.now.monotonic_ms, was_sent)

    def adopt(self, message: Message, turn: Turn) -> bool:
        """Store and propose a valid request to pay through channels. Return False if its client is over its quota."""
        header = message.header
        if not self.jobs.has_capacity(header.sender, turn.now.wall_ms, Purpose.CHANNEL_PAYMENT):
            return False
        turn.store(RequestRecord(turn.now.wall_ms, message.signed), header.wallet_id)
        self.read(turn)
        if (job := self.jobs.whole.get(header.request_id)) is not None:
            job.begun_at_ms = turn.now.monotonic_ms
            self._repeat(job, turn)
        return job is not None

    def _is_read_later(self, wallet: Wallet, message: Message, turn: Turn) -> bool:
        """Return True if the request may be stored and proposed before its PSBT is parsed."""
        assert isinstance(message.body, Request)
        route = wallet.routes.get(message.body.leaf)
        return (
            route is not None
            and not is_too_large(wallet, route, min(MAX_INPUTS, len(message.body.psbt) // COIN_BYTES))
            # the id may be forged from another client's request
            and not self.jobs.knows(message.header.request_id)
            and self.jobs.trusts(message.header.sender, turn.now.wall_ms)
        )

    def _decline(self, header: Header, code: str, turn: Turn) -> None:
        """Reject a request. If the coordinator may merely not know the newest addresses yet, ask for a retry
        instead.
        """
        if code in BEHIND:
            self._busy(header, turn)
        else:
            self._replies.reject(header, code, turn)

    @staticmethod
    def _busy(header: Header, turn: Turn) -> None:
        turn.send_about(header, Kind.BUSY, header.sender, Busy(10_000))

    def read(self, turn: Turn) -> None:
        """Parse the requests that were forwarded to the nodes unparsed to save time. Close any that is invalid."""
        for trace in list(self.jobs.unread.values()):
            assert trace.request is not None  # an unread trace still holds its request
            header = header_of(trace.request.letter)
            started = self._asked.pop(trace.request_id, None)
            try:
                job = self.jobs.read(trace)
            except (BadRequest, BadMessage) as bad:
                turn.store(ClosedRecord(turn.now.wall_ms, trace.request_id, SENSELESS), trace.wallet_id)
                self._decline(header, bad.code, turn)
                continue
            # Another coordinator may have issued a different partly signed PSBT, and a client without records
            # would accept this one too.
            is_only = len(self._roster.coordinators) == 1
            parts = self.jobs.given_before(job) if is_only and job.state == State.OPEN else ()
            if parts:
                record = CosigningRecord(turn.now.wall_ms, job.subject.request_id, parts)
                turn.store(record, job.subject.wallet.wallet_id)
            if started is not None:  # received since the last restart, so its client is waiting for a reply
                self._begin(job, *started, turn)
            self.heed_stops(job, turn)

    def _begin(self, job: Job, at_ms: int, was_sent: Mapping[bytes, bool], turn: Turn) -> None:
        """Note which nodes got a new request before it was parsed, and queue it for those whose window was full."""
        job.begun_at_ms = at_ms
        job.spared = frozenset(job.nodes).difference(was_sent)
        job.untold = True
        for node, is_sent in was_sent.items():
            if is_sent:
                job.backoff(Kind.PROPOSE, node).sent(at_ms, len(job.request.letter))
            else:
                self.calls.propose_first(job, node, turn)

    def cosigned(self, message: Message, body: Cosigned, turn: Turn) -> None:
        """Handle a client's message with an external cosigner's signatures for a request that the nodes have signed."""
        job = self.jobs.whole.get(message.header.request_id)
        if job is None or job.state != State.COSIGNING or job.subject.client != message.header.sender:
            self.query(message, turn)
            return
        self.sessions.cosigned(job, message, body, turn)

    def withdraw(self, known: Job | JobTrace, turn: Turn) -> None:
        """Store that a request's client has withdrawn it, and end the client's other commands that wait for it."""
        turn.store(ClosedRecord(turn.now.wall_ms, known.request_id, WITHDRAWN), known.wallet_id)
        if isinstance(known, Job):
            self._replies.send_to_client(known, known.client, turn)

    def query(self, message: Message, turn: Turn) -> None:
        """Reply to a client's query for the status of its request."""
        if not self._send_status(message, turn):
            self._replies.reject(message.header, "request-unknown", turn)

    def _send_status(self, message: Message, turn: Turn) -> bool:
        """Send the client the status of its request. Return False if it has no request with this id."""
        header = message.header
        job = self.jobs.whole.get(header.request_id)
        trace = self.jobs.trace(header.request_id)
        if job is not None and job.subject.client == header.sender:
            self._replies.send_to_client(job, header.sender, turn)
            return True
        if trace is not None and trace.client == header.sender:
            self._replies.send_ended(trace, self._wallets[trace.wallet_id].charter, turn)
            return True
        return False

    # Timers and node events.

    def tick(self, turn: Turn) -> int | None:
        """Resend unanswered messages, skip silent signers and close expired requests. Return the next wake-up time."""
        if self.jobs.unread:
            return turn.now.monotonic_ms
        self.jobs.sweep(turn.now.wall_ms)
        late = self.news.tick(turn)
        jobs = self.jobs.open()
        now_ms = turn.now.monotonic_ms
        look_ms = min(LOOK_EVERY_MS + len(jobs), FIRST_PAUSE_MS)
        if self._checked_at_ms is None or now_ms - self._checked_at_ms >= look_ms:
            self._checked_at_ms = now_ms
            self._check_jobs(jobs, turn)
        late += self.calls.tick(turn)
        soon = any(job.untold for job in jobs)
        dues = [self._checked_at_ms + (look_ms if soon else FIRST_PAUSE_MS)]
        next_look_ms = self._checked_at_ms + look_ms  # an earlier wake-up would make the loop spin
        dues += [max(next_look_ms, self._asking.due_ms(job)) for job in jobs if job.spared]
        return min(dues + late) if jobs else min(late, default=None)

    def _check_jobs(self, jobs: Iterable[Job], turn: Turn) -> None:
        for job in jobs:
            if job.expires_at_ms < turn.now.wall_ms and job.current is None and not job.is_sending:
                self.end(job, "request-expired", turn)
                continue
            session = job.current
            if session is not None and session.ends_at_ms <= turn.now.monotonic_ms:
                silent = set(session.members) - set(session.psigs)
                job.stalled.update(silent)
                self.sessions.pass_over(job, session, silent, turn)
                self._replies.report(job, turn)
            self._asking.go_on(job, turn)
            self._repeat(job, turn)
            self.sessions.advance(job, turn)
            if job.untold:
                self._replies.report(job, turn)

    def _repeat(self, job: Job, turn: Turn) -> None:
        session = job.current
        for node in job.nodes:
            wanted = job.wants_verdict(node, turn.now) and not job.is_sending
            # an offline node is asked when it reconnects
            if wanted and self._presence.online(node, turn.now.monotonic_ms):
                self.calls.propose(job, node, turn)
            if session is not None and node in session.members and node not in session.psigs:
                self.sessions.order(job, session, node, turn)

    def end(self, job: Job, code: str, turn: Turn) -> None:
        """Close a request without a signature, and tell its client."""
        self.sessions.close(job, code, turn)
        self._replies.send_to_client(job, job.subject.client, turn)

    def heard(self, node: bytes) -> None:
        """Note that a node sent a message, so that it may be chosen again if it was skipped for being silent."""
        for job in self.jobs.open():
            job.stalled.discard(node)
        self.look_again()  # this node may complete a quorum

    def look_again(self) -> None:
        """Check the open requests at the next tick, however recently that was done."""
        self._checked_at_ms = None

    def greeted(self, node: bytes, turn: Turn) -> None:
        """Discard the nonces of a node that has restarted, and propose the open requests to it again."""
        self.calls.restarted(node)
        for job in self._asked_of(node):
            job.backoff(Kind.PROPOSE, node).sent_ms = None
            self.sessions.lost(job, node, turn)
        self.reconnected(node, turn, was_offline=True)

    def reconnected(self, node: bytes, turn: Turn, *, was_offline: bool) -> None:
        """End the pauses of a node that is heard again. If it `was_offline`, ask for all its verdicts again.

        It may have changed them meanwhile. After a restart it does not know them, so it would not withdraw them.
        """
        for job in self._asked_of(node):
            job.backoff(Kind.PROPOSE, node).reset()
            job.backoff(Kind.NONCE_REQUEST, node).reset()
            if was_offline:
                job.ask_again_at_ms[node] = turn.now.monotonic_ms
            if job.wants_verdict(node, turn.now):
                self.calls.propose(job, node, turn)

    def _asked_of(self, node: bytes) -> list[Job]:
        jobs = self.jobs.open()
        return [job for job in jobs if node in job.nodes and node not in job.spared and not job.is_sending]
