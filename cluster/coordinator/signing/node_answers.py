"""Checks what nodes answer about a signing request, and applies it: verdicts, nonces and partial signatures."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.coordinator.signing.asking import ProposalFanout
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import Jobs
from cluster.coordinator.signing.news import PaymentNotifier
from cluster.coordinator.signing.node_calls import NodeCalls
from cluster.coordinator.signing.sessions import Sessions
from cluster.coordinator.signing.signing_replies import SigningReplies
from cluster.protocol.board.votes import is_owners_refusal, verdict_order
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, LONGEST_PAUSE_MS
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.tags import EarlierRequest
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
    NO_ID,
    Busy,
    Decision,
    Final,
    Gone,
    Kind,
    Nonces,
    PartialSignatures,
    SignedMessage,
    Verdict,
    Withdraw,
)
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, read_verdict
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

UNJUDGED_MS = 20_000
"""When first to poll a node whose verdict waits on its peers. It sends the verdict only once, which may get lost."""


@dataclass(frozen=True)
class NodeAnswers:
    """The part of the signing flow that receives the nodes' messages."""

    _roster: Roster
    _wallets: Mapping[bytes, Wallet]
    _jobs: Jobs
    _sessions: Sessions
    _asking: ProposalFanout
    _calls: NodeCalls
    _news: PaymentNotifier
    _replies: SigningReplies

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a signing message from a node. Raise BadMessage if it is invalid."""
        node = message.header.sender
        trace = self._jobs.trace(message.header.request_id)
        if trace is not None and self._wallets[trace.wallet_id].charter.participant(node) is not None:
            if isinstance(message.body, Busy):
                wait_ms = max(FIRST_PAUSE_MS, min(message.body.retry_after_ms, LONGEST_PAUSE_MS))
                self._news.busy(node, trace.request_id, wait_ms, turn.now)
            self._resend_final(trace.final, message, turn)
            return
        job = self._jobs.whole.get(message.header.request_id)
        if job is None:
            raise BadMessage("request-unknown", "unknown request")
        if job.subject.wallet.charter.participant(node) is None:
            if self._roster.has_changed_nodes:
                return  # it may be a member in another share epoch
            raise BadMessage("request-stranger", "the sender is not a member of the request's wallet")
        if message.header.wallet_id != job.subject.wallet.wallet_id:
            raise BadMessage("letter-wallet", "the message's wallet id differs from that of its request")
        if isinstance(message.body, EarlierRequest):
            self._replies.pass_on_earlier(job, node, message.body, turn)
            return
        if job.state != State.OPEN:
            # A late signature still counts, unless the client no longer wants it.
            if isinstance(message.body, PartialSignatures) and not job.withdrawn:
                self._sessions.psigs(job, message, message.body, turn)
            return
        self._dispatch(job, message, turn)
        self._asking.go_on(job, turn)
        self._sessions.advance(job, turn)

    def add_refusal(self, job: Job, signed: SignedMessage, turn: Turn) -> None:
        """Count a stored refusal, unless its node has since sent another verdict. Raise BadMessage if it is invalid.

        A closed phone or an air-gapped signer cannot be asked again.
        """
        message = read_verdict(signed, job.subject.wallet.charter, job.request_id, turn.now.wall_ms)
        verdict, before = message.body, job.verdicts.get(message.header.sender)
        assert isinstance(verdict, Verdict)
        is_outdated = before is not None and (
            before[0].decision is Decision.REFUSE or verdict_order(before[0]) > verdict_order(verdict)
        )
        if verdict.decision is Decision.REFUSE and message.header.sender in job.nodes and not is_outdated:
            self._verdict(job, message, verdict, turn)
            self._asking.go_on(job, turn)

    def _dispatch(self, job: Job, message: Message, turn: Turn) -> None:
        node = message.header.sender
        job.stalled.discard(node)
        match message.body:
            case Verdict():
                self._verdict(job, message, message.body, turn)
            case Nonces() if job.subject.is_channel_payment:
                pass
            case Nonces():
                self._nonces(job, message, message.body, turn)
            case Withdraw():
                job.verdicts.pop(node, None)
                self._sessions.lost(job, node, turn)
                self._replies.report(job, turn)
            case Gone(about=about):
                self._sessions.lost(job, node, turn, about)
            case PartialSignatures():
                self._sessions.psigs(job, message, message.body, turn)
            case Busy(retry_after_ms=retry_after_ms):
                self._calls.busy(job, node, retry_after_ms, turn.now.monotonic_ms)
            case _:
                raise BadMessage(
                    "letter-kind", f"unexpected {message.header.kind.name} message at the coordinator"
                )

    def _resend_final(self, final: Final | None, message: Message, turn: Turn) -> None:
        """Send the final transaction to a node whose message shows that it missed the end of the request."""
        header = message.header
        if final is not None and header.kind in {Kind.VERDICT, Kind.PARTIAL_SIGNATURES}:
            turn.send_about(header, Kind.FINAL, header.sender, final)

    def _verdict(self, job: Job, message: Message, verdict: Verdict, turn: Turn) -> None:
        charter = job.subject.wallet.charter
        # Be stricter than the signers, or one whose clock is behind ours would reject our order.
        read_verdict(message.signed, charter, job.subject.request_id, turn.now.wall_ms, skew_ms=CLOCK_SKEW_MS)
        node = message.header.sender
        if verdict.decision is Decision.APPROVE and verdict.spend_id != job.subject.spend_id:
            raise BadMessage(
                "verdict-spend",
                "the verdict approves a different transaction than the one in this request",
            )
        before = job.verdicts.get(node)
        job.verdicts[node] = (verdict, message.signed)
        job.ask_again_at_ms.pop(node, None)
        if node in job.insisting:  # its owner may have just ended the doubt
            job.insisting[node].due_ms = turn.now.monotonic_ms
        if verdict.decision is Decision.WAIT and verdict.policy_digest == NO_ID:
            job.ask_again_at_ms[node] = turn.now.monotonic_ms + UNJUDGED_MS
        else:
            job.backoff(Kind.PROPOSE, node).reset()
            job.backoff(Kind.NONCE_REQUEST, node).reset()
        if verdict.decision is Decision.APPROVE:
            job.approved_at_ms[node] = turn.now.monotonic_ms
        else:
            self._sessions.lost(job, node, turn)
        if before is None or _shown(before[0]) != _shown(verdict):
            self._judge_refusals(job, turn)
            job.untold = True
        if job.untold and is_owners_refusal(verdict):
            self._replies.send_to_client(job, job.subject.client, turn)
        elif job.untold and verdict.decision is not Decision.APPROVE:  # approvals are reported in batches
            self._replies.report(job, turn)

    def _judge_refusals(self, job: Job, turn: Turn) -> None:
        """Close the request if so many nodes refuse that no quorum remains."""
        refusing = (
            node for node, (verdict, _) in job.verdicts.items() if verdict.decision is Decision.REFUSE
        )
        gone = job.subject.wallet.charter.participants(refusing)
        if job.state == State.OPEN and not job.is_sending and not job.subject.possible_without(gone):
            self._sessions.close(job, "refused", turn)

    def _nonces(self, job: Job, message: Message, body: Nonces, turn: Turn) -> None:
        node = message.header.sender
        job.approved_at_ms.pop(node, None)
        if message.header.session_id != NO_ID:
            raise BadMessage(
                "nonces-used",
                "the nonces already belong to a signing session and cannot be used for a new one",
            )
        if len(body.pubnonces) != job.subject.nonce_count:
            raise BadMessage("nonces-count", "wrong number of nonces for the request's inputs")
        if not job.subject.route.group.nonces_valid(body.pubnonces):
            if node not in job.culprits:
                job.culprits[node] = "nonces-invalid"
                turn.store(
                    ComplaintRecord(turn.now.wall_ms, node, "nonces-invalid", (message.signed,)),
                    job.subject.wallet.wallet_id,
                )
                self._replies.send_to_client(job, job.subject.client, turn)
            return
        used = {s.pubnonces for session in job.sessions for s in session.signers}
        if body.pubnonces and body.pubnonces in used:
            return
        job.asked_at_ms.pop(node, None)
        job.backoff(Kind.NONCE_REQUEST, node).reset()
        job.nonces[node] = (body, message.signed)
        if node in job.arrivals:
            job.arrivals.remove(node)
        job.arrivals.append(node)


def _shown(verdict: Verdict) -> tuple[object, ...]:
    return verdict.decision, verdict.codes, verdict.signer_wait, verdict.report
