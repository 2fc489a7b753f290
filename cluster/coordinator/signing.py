"""How the coordinator gathers a quorum: take the request, propose it, collect verdicts and nonces, keep the time.

It decides nothing about money: it can only carry letters, choose who signs together, and put partial signatures
into one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from cluster.coordinator.asking import Asking
from cluster.coordinator.choice import Choice
from cluster.coordinator.fitting import BEHIND, COIN_BYTES, fault_of, is_too_large
from cluster.coordinator.held_requests import HeldRequests
from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import SENSELESS, Jobs
from cluster.coordinator.presence import Presence
from cluster.coordinator.sessions import Sessions
from cluster.coordinator.signing_replies import REPEAT_MS, SigningReplies
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, header_of
from cluster.messages.kinds import (
    MAX_INPUTS,
    NO_ID,
    Busy,
    Cosigned,
    Decision,
    Final,
    Gone,
    Header,
    Kind,
    Nonces,
    PartialSignatures,
    Propose,
    Request,
    Verdict,
    Withdraw,
)
from cluster.records.journal import ClosedRecord, ComplaintRecord, CosigningRecord, RequestRecord
from cluster.records.past import RecordLog
from cluster.requests.approvals import CLOCK_SKEW_MS, read_verdict
from cluster.requests.bad_request import BadRequest
from cluster.roster.roster import Roster
from cluster.wallets.wallet import Wallet

MAX_RETRY_MS = 60_000
"""However busy a node says it is, it is asked again after this long."""

UNJUDGED_MS = 20_000
"""A node that waits for its peers before it judges is asked this often: it says only once that the wait is over."""

LOOK_EVERY_MS = 100
"""While letters come in, what only time brings is looked at this often, and not with every letter."""


class SigningHandler:
    """The signing half of a coordinator."""

    def __init__(
        self, roster: Roster, presence: Presence, wallets: Mapping[bytes, Wallet], chain: RecordLog
    ) -> None:
        self._roster = roster
        self._presence = presence
        self._wallets = wallets
        self.jobs = Jobs(wallets, chain)
        self._voice = SigningReplies(presence)
        choice = Choice(roster, presence)
        self._asking = Asking(presence, choice, self._voice)
        self.sessions = Sessions(self.jobs, choice, self._asking, self._voice)
        self.held = HeldRequests(roster, wallets, self.jobs, self.sessions)
        self._looked_at_ms: int | None = None
        self._asked: dict[bytes, tuple[int, tuple[bytes, ...]]] = {}

    # What clients ask.

    def request(self, message: Message, turn: Turn) -> None:
        """A client's signed request: store it, propose it to those who sign, and read it after that."""
        header = message.header
        if self._tell_known(message, turn):
            return
        wallet = self._wallets.get(header.wallet_id)
        if wallet is None or not wallet.may_sign:
            if self._presence.may_bring(header.wallet_id, self._roster):
                self._busy(header, turn)  # it lost its memory, and they give it back
            else:
                self._voice.reject(header, "request-wallet", turn)
            return
        if not self.jobs.room_for(header.sender, turn.now.wall_ms):
            self._busy(header, turn)
            return
        code = "" if self._is_read_later(wallet, message, turn) else fault_of(wallet, message)
        if code:
            self._decline(header, code, turn)
            return
        assert isinstance(message.body, Request)
        turn.store(RequestRecord(turn.now.wall_ms, message.signed), header.wallet_id)
        asked = self._asking.first(wallet, wallet.routes[message.body.leaf], turn.now)
        self._asked[header.request_id] = (turn.now.monotonic_ms, asked)
        self._asking.news.before_asking(asked, turn)
        for node in asked:
            self._voice.propose(message, node, turn)

    def _is_read_later(self, wallet: Wallet, message: Message, turn: Turn) -> bool:
        """Whether a request is stored and proposed before anybody here has read it."""
        assert isinstance(message.body, Request)
        route = wallet.routes.get(message.body.leaf)
        return (
            route is not None
            and not is_too_large(wallet, route, min(MAX_INPUTS, len(message.body.psbt) // COIN_BYTES))
            and not self.jobs.knows(message.header.request_id)  # the id may be another client's, and a lie
            and self.jobs.trusts(message.header.sender, turn.now.wall_ms)
        )

    def _decline(self, header: Header, code: str, turn: Turn) -> None:
        """Say that a request is none; but nodes that have it may sign it yet where only this coordinator is behind."""
        if code in BEHIND:
            self._busy(header, turn)
        else:
            self._voice.reject(header, code, turn)

    @staticmethod
    def _busy(header: Header, turn: Turn) -> None:
        turn.send_about(header, Kind.BUSY, header.sender, Busy(10_000))

    def read(self, turn: Turn) -> None:
        """Read what an earlier step has stored: its letters have left, so the nodes read it at the same time."""
        for trace in list(self.jobs.unread.values()):
            assert trace.request is not None  # it is unread
            header = header_of(trace.request.letter)
            begun = self._asked.pop(trace.request_id, None)
            try:
                job = self.jobs.read(trace)
            except (BadRequest, BadMessage) as bad:
                turn.store(ClosedRecord(turn.now.wall_ms, trace.request_id, SENSELESS), trace.wallet_id)
                self._decline(header, bad.code, turn)
                continue
            # Another coordinator may have given out another file, and a client without records would take this one too.
            is_only = len(self._roster.coordinators) == 1
            parts = self.jobs.given_before(job) if is_only and job.state == State.OPEN else ()
            if parts:
                kept = CosigningRecord(turn.now.wall_ms, job.subject.request_id, parts)
                turn.store(kept, job.subject.wallet.wallet_id)
            if begun is not None:  # in this life, and its client waits for an answer
                job.begun_at_ms, asked = begun
                job.said_at_ms = {(Kind.PROPOSE, node + NO_ID): job.begun_at_ms for node in asked}
                job.spared = frozenset(job.nodes).difference(asked)
                job.untold = True

    def cosigned(self, message: Message, body: Cosigned, turn: Turn) -> None:
        """What a co-signer added to a partly signed request, from its client."""
        job = self.jobs.whole.get(message.header.request_id)
        if job is None or job.state != State.COSIGNING or job.subject.client != message.header.sender:
            self.query(message, turn)
            return
        self.sessions.cosigned(job, message, body, turn)

    def query(self, message: Message, turn: Turn) -> None:
        """A client asks how its request stands."""
        if not self._tell_known(message, turn):
            self._voice.reject(message.header, "request-unknown", turn)

    def _tell_known(self, message: Message, turn: Turn) -> bool:
        """Say to the client how its own request stands; False when it has none of that id."""
        header = message.header
        job = self.jobs.whole.get(header.request_id)
        trace = self.jobs.trace(header.request_id)
        if job is not None and job.subject.client == header.sender:
            self._voice.send_to_client(job, header.sender, turn)
            return True
        if trace is not None and trace.client == header.sender:
            self._voice.send_ended(trace, self._wallets[trace.wallet_id].charter, turn)
            return True
        return False

    # What nodes answer.

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle one signing letter from a node; raises BadMessage when it makes no sense."""
        node = message.header.sender
        trace = self.jobs.trace(message.header.request_id)
        if trace is not None and self._wallets[trace.wallet_id].charter.participant(node) is not None:
            if isinstance(message.body, Busy):
                wait_ms = max(REPEAT_MS, min(message.body.retry_after_ms, MAX_RETRY_MS))
                self._asking.news.busy(node, trace.request_id, wait_ms, turn.now)
            self._tell_node(trace.final, message, turn)
            return
        job = self.jobs.whole.get(message.header.request_id)
        if job is None:
            raise BadMessage("request-unknown", "no such request is kept here")
        if job.subject.wallet.charter.participant(node) is None:
            raise BadMessage("request-stranger", "not this node's request")
        if message.header.wallet_id != job.subject.wallet.wallet_id:
            raise BadMessage(
                "letter-wallet", "it names another wallet, and no node would take an order with it"
            )
        if job.state != State.OPEN:
            if isinstance(message.body, PartialSignatures):  # a late signature still counts
                self.sessions.psigs(job, message, message.body, turn)
            return
        self._dispatch(job, message, turn)
        self._asking.go_on(job, turn)
        self.sessions.advance(job, turn)

    def _dispatch(self, job: Job, message: Message, turn: Turn) -> None:
        node = message.header.sender
        job.stalled.discard(node)
        match message.body:
            case Verdict():
                self._verdict(job, message, message.body, turn)
            case Nonces():
                self._nonces(job, message, message.body, turn)
            case Withdraw():
                job.verdicts.pop(node, None)
                self.sessions.lost(job, node, turn)
                self._voice.send_to_client(job, job.subject.client, turn)
            case Gone(about=about):
                self.sessions.lost(job, node, turn, about)
            case PartialSignatures():
                self.sessions.psigs(job, message, message.body, turn)
            case Busy(retry_after_ms=retry_after_ms):
                wait_ms = min(retry_after_ms, MAX_RETRY_MS) - REPEAT_MS
                job.said_at_ms[(Kind.PROPOSE, node + NO_ID)] = turn.now.monotonic_ms + wait_ms
            case _:
                raise BadMessage(
                    "letter-kind", f"the coordinator has no use for a {message.header.kind.name}"
                )

    def _tell_node(self, final: Final | None, message: Message, turn: Turn) -> None:
        """A node that still speaks of an ended request has not heard how it ended."""
        header = message.header
        if final is not None and header.kind in {Kind.VERDICT, Kind.PARTIAL_SIGNATURES}:
            turn.send_about(header, Kind.FINAL, header.sender, final)

    def _verdict(self, job: Job, message: Message, verdict: Verdict, turn: Turn) -> None:
        charter = job.subject.wallet.charter
        # Stricter than its signers are: else one whose clock is behind ours would find fault with our order.
        read_verdict(message.signed, charter, job.subject.request_id, turn.now.wall_ms, skew_ms=CLOCK_SKEW_MS)
        node = message.header.sender
        if verdict.decision is Decision.APPROVE and verdict.spend_id != job.subject.spend_id:
            raise BadMessage(
                "verdict-spend", "it approves another spend, and no node would take an order with it"
            )
        before = job.verdicts.get(node)
        job.verdicts[node] = (verdict, message.signed)
        job.ask_again_at_ms.pop(node, None)
        if verdict.decision is Decision.WAIT and verdict.policy_digest == NO_ID:
            job.ask_again_at_ms[node] = turn.now.monotonic_ms + UNJUDGED_MS
        if verdict.decision is Decision.APPROVE:
            job.approved_at_ms[node] = turn.now.monotonic_ms
        else:
            self.sessions.lost(job, node, turn)
        if before is None or (before[0].decision, before[0].codes) != (verdict.decision, verdict.codes):
            self._judge_refusals(job, turn)
            job.untold = True
        if job.untold and verdict.decision is not Decision.APPROVE:  # approvals are told of together
            self._voice.send_to_client(job, job.subject.client, turn)

    def _judge_refusals(self, job: Job, turn: Turn) -> None:
        """Close the request once so many nodes refuse that no quorum is left."""
        charter = job.subject.wallet.charter
        refusing = (n for n, (verdict, _) in job.verdicts.items() if verdict.decision is Decision.REFUSE)
        gone = charter.participants(refusing)
        if job.state == State.OPEN and not job.subject.possible_without(gone):
            self.sessions.close(job, "refused", turn)

    def _nonces(self, job: Job, message: Message, body: Nonces, turn: Turn) -> None:
        node = message.header.sender
        job.approved_at_ms.pop(node, None)
        if message.header.session_id != NO_ID:
            raise BadMessage(
                "nonces-used", "they name a session, so no node would take a new order with them"
            )
        if len(body.pubnonces) != job.subject.nonce_count:
            raise BadMessage("nonces-count", "not one nonce per signing task")
        if not job.subject.route.group.takes_nonces(body.pubnonces):
            if node not in job.culprits:
                job.culprits[node] = "nonces-invalid"
                turn.store(
                    ComplaintRecord(turn.now.wall_ms, node, "nonces-invalid", (message.signed,)),
                    job.subject.wallet.wallet_id,
                )
                self._voice.send_to_client(job, job.subject.client, turn)
            return
        used = {s.pubnonces for session in job.sessions for s in session.signers}
        if body.pubnonces and body.pubnonces in used:
            return
        job.asked_at_ms.pop(node, None)
        job.nonces[node] = (body, message.signed)
        if node in job.arrivals:
            job.arrivals.remove(node)
        job.arrivals.append(node)

    # Going on.

    def tick(self, turn: Turn) -> int | None:
        """Repeat what was not answered, pass over the silent, close what expired; when to come again."""
        if self.jobs.unread:
            return turn.now.monotonic_ms
        self.jobs.sweep(turn.now.wall_ms)
        late = self._asking.news.tick(turn)
        jobs = self.jobs.open()
        now_ms = turn.now.monotonic_ms
        if self._looked_at_ms is None or now_ms - self._looked_at_ms >= LOOK_EVERY_MS:
            self._looked_at_ms = now_ms
            self._look(jobs, turn)
        soon = any(job.untold for job in jobs)
        dues = [self._looked_at_ms + (LOOK_EVERY_MS if soon else REPEAT_MS)]
        next_look_ms = self._looked_at_ms + LOOK_EVERY_MS  # woken before it, the loop would spin
        dues += [max(next_look_ms, self._asking.due_ms(job)) for job in jobs if job.spared]
        return min(dues + late) if jobs else min(late, default=None)

    def _look(self, jobs: Iterable[Job], turn: Turn) -> None:
        for job in jobs:
            if job.expires_at_ms < turn.now.wall_ms and job.current is None:
                self._expire(job, turn)
                continue
            session = job.current
            if session is not None and session.ends_at_ms <= turn.now.monotonic_ms:
                silent = set(session.members) - set(session.psigs)
                job.stalled.update(silent)
                self.sessions.pass_over(job, session, silent, turn)
                self._voice.send_to_client(job, job.subject.client, turn)
            self._asking.go_on(job, turn)
            self._repeat(job, turn)
            self.sessions.advance(job, turn)
            if job.untold:
                self._voice.send_to_client(job, job.subject.client, turn)

    def _repeat(self, job: Job, turn: Turn) -> None:
        session = job.current
        for node in job.nodes:
            wanted = job.wants_verdict(node, turn.now)
            if wanted and self._presence.online(node, turn.now.monotonic_ms):  # else when it comes back
                self._voice.resend(Kind.PROPOSE, node, Propose(job.request), job, turn)
            if session is not None and node in session.members and node not in session.psigs:
                self._voice.resend(Kind.ORDER, node, session.order, job, turn, session_id=session.session_id)

    def _expire(self, job: Job, turn: Turn) -> None:
        self.sessions.close(job, "request-expired", turn)
        self._voice.send_to_client(job, job.subject.client, turn)

    def heard(self, node: bytes) -> None:
        """A node is there: if it was passed over for its silence, it may be asked again."""
        for job in self.jobs.open():
            job.stalled.discard(node)
        self._looked_at_ms = None  # it may be just the one that was missing

    def greeted(self, node: bytes, turn: Turn) -> None:
        """A node started, or came back: propose what is open again; its old nonces are gone."""
        for job in self.jobs.open():
            if node in job.nodes and node not in job.spared:
                # Until it answers: it does not know what its earlier life said, so it takes nothing back.
                job.ask_again_at_ms[node] = turn.now.monotonic_ms
                self.sessions.lost(job, node, turn)
                self._voice.resend(Kind.PROPOSE, node, Propose(job.request), job, turn)
