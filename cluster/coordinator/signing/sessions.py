"""Starts signing sessions and aggregates their partial signatures.

Sessions follow ROAST. A node that sends an invalid reply is excluded, one that leaves a session unanswered is
set aside until it replies (see `cluster.coordinator.signing.choice`), and every attempt uses fresh nonces.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from cluster.coordinator.signing.asking import ProposalFanout
from cluster.coordinator.signing.choice import QuorumSelector
from cluster.coordinator.signing.job import Job, Session, State
from cluster.coordinator.signing.jobs import Jobs
from cluster.coordinator.signing.node_calls import NodeCalls
from cluster.coordinator.signing.signing_replies import SigningReplies
from cluster.protocol.machine.pacing import Backoff, transfer_ms
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
    NO_ID,
    Cosigned,
    Final,
    HeldFinal,
    HeldParts,
    Kind,
    Order,
    OrderEntry,
    PartialSignatures,
    SignedMessage,
    SignerPart,
)
from cluster.protocol.records.journal import ClosedRecord, ComplaintRecord, CosigningRecord, FinalRecord
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.request_store import max_sessions
from cluster.protocol.requests.subject import Signed, Subject, ended
from cluster.protocol.wallets.scheme import Blame, Signer

MAX_HELD_SESSIONS = 4
"""The maximum number of sessions per request that one node may restore to the coordinator."""

SESSION_LIFE_MS = 8_000
"""How long the signers of a session have to reply, once their order can have arrived, before they are skipped."""


class Sessions:
    """Runs the signing sessions of the coordinator's requests."""

    def __init__(
        self,
        jobs: Jobs,
        choice: QuorumSelector,
        asking: ProposalFanout,
        replies: SigningReplies,
        calls: NodeCalls,
    ) -> None:
        self._jobs = jobs
        self._choice = choice
        self._asking = asking
        self._replies = replies
        self._calls = calls

    def advance(self, job: Job, turn: Turn) -> None:
        """Start a signing session if enough nodes have approved and sent nonces, or else ask for missing nonces."""
        if job.state != State.OPEN or job.current is not None or job.waits(turn.now):
            return
        if job.subject.is_channel_payment:  # the host takes its approvals, and nothing is signed
            return
        for nodes in self._choice.tiers(job, turn.now):
            if self._choice.quorum(job, nodes, turn.now) is not None:
                self._gather(job, nodes, turn)
                return

    def _gather(self, job: Job, nodes: list[bytes], turn: Turn) -> None:
        """Start a signing session if a quorum among `nodes` has sent nonces. Otherwise ask for the missing nonces."""
        now = turn.now
        ready = [node for node in job.arrivals if node in nodes and job.has_nonces(node, now)]
        chosen = self._choice.quorum(job, ready, now)
        if chosen is not None and len(job.sessions) >= max_sessions(job.subject.wallet.charter):
            self.close(job, "sessions-exhausted", turn)
            self._replies.send_to_client(job, job.subject.client, turn)
            return
        if chosen is not None:
            if not self._choice.awaits_better(job, chosen, now):
                self._order(job, chosen, turn)
            return
        for node in nodes:
            if node not in ready and not job.nonces_follow(node, now):
                job.asked_at_ms.setdefault(node, now.monotonic_ms)
                self._calls.ask_nonces(job, node, turn)

    def _order(self, job: Job, chosen: frozenset[int], turn: Turn) -> None:
        subject = job.subject
        entries, inside, members = [], [], []
        for index, member in enumerate(subject.wallet.charter.members):
            if index in chosen:
                nonces, signed = job.nonces.pop(member.identity)
                entries.append(OrderEntry(job.verdicts[member.identity][1], signed))
                inside.append(Signer(index, nonces.pubnonces))
                members.append(member.identity)
        signers = (*inside, *subject.outside(chosen))
        session_id = subject.session_id(signers)
        size = sum(len(entry.nonces.letter) for entry in entries)
        session = Session(
            session_id,
            tuple(members),
            signers,
            Order(tuple(entries), tuple(sorted(chosen - subject.route.nodes))),
            turn.now.monotonic_ms + SESSION_LIFE_MS + transfer_ms(size),
        )
        self.begin(job, session, turn)

    def order(self, job: Job, session: Session, node: bytes, turn: Turn) -> None:
        """Send or repeat an order if it is due. Refusals go first each time, since they can be lost or new."""
        is_due = job.backoff(Kind.ORDER, node, session.session_id).is_due(turn.now.monotonic_ms)
        if is_due and not self._choice.gate.holds_order(job, session, node, turn.now):
            self._replies.send_objections(job, node, turn)
            self._calls.order(job, session, node, turn)

    def begin(self, job: Job, session: Session, turn: Turn) -> None:
        """Start a session: ask each member for its partial signatures, except air-gapped ones, which have
        signed already.
        """
        job.sessions.append(session)
        job.possible_since_ms = None
        for node in session.members:
            if node not in session.psigs:
                job.backoff(Kind.ORDER, node, session.session_id).reset()  # plain keys repeat session ids
                self.order(job, session, node, turn)
        if session.is_complete:
            self._finish(job, session, turn)
        elif job.untold:  # the client's update comes after the order
            self._replies.report(job, turn)

    def psigs(self, job: Job, message: Message, body: PartialSignatures, turn: Turn) -> None:
        """Handle a signer's partial signatures, and finish the session once all have arrived."""
        node = message.header.sender
        # Newest first: with plain keys, which have no nonces, a repeated order has the same session id.
        known = (s for s in reversed(job.sessions) if s.session_id == message.header.session_id)
        session = next(known, None)
        if session is None:
            return  # it answers an order from before this coordinator restarted; sessions are not stored
        if node not in session.members:
            raise BadMessage("session-unknown", "the sender is not a signer of this session")
        if node in job.culprits or session.is_complete:
            return  # storing evidence for each repeat would fill the disk
        if len(body.psigs) != job.subject.count:
            self._convict(job, session, {node: ("psig-count", message.signed)}, turn)
            return
        first = session.psigs.get(node)
        if first is not None:  # a repeat; the first copy was already checked
            if first[0] != body.psigs and job.subject.route.group.uses_nonces:
                job.culprits[node] = "psig-twice"
                self._store_complaint(job, node, (first[1], message.signed), turn)
            return
        session.psigs[node] = (body.psigs, message.signed)
        if session.is_complete:
            self._finish(job, session, turn)
        elif not session.open:  # a late reply to an abandoned session
            self._check_abandoned(job, session, turn)

    def _check_abandoned(self, job: Job, session: Session, turn: Turn) -> None:
        """Check the partial signatures of a session that was given up. Exclude only nodes that sent invalid ones."""
        guilty = self._invalid_signers(job, session)
        for node in session.psigs.keys() - guilty:
            job.settle(node, session.session_id)
        faults = {node: ("psig-invalid", session.psigs[node][1]) for node in guilty - job.culprits.keys()}
        if faults:
            self._convict(job, session, faults, turn)

    def _invalid_signers(self, job: Job, session: Session) -> set[bytes]:
        """Return the nodes whose partial signatures in this session are invalid."""
        charter = job.subject.wallet.charter
        given = {
            i: session.psigs[m.identity][0]
            for i, m in enumerate(charter.members)
            if m.identity in session.psigs
        }
        tasks = job.subject.tasks(frozenset(signer.participant for signer in session.signers))
        try:
            job.subject.route.group.check(session.signers, given, tasks)
        except Blame as blame:
            return {charter.members[index].identity for index in blame.culprits if index < charter.n}
        return set()

    def _finish(self, job: Job, session: Session, turn: Turn) -> None:
        """Combine the nodes' partial signatures. If an external cosigner has yet to sign, store them instead."""
        charter, subject = job.subject.wallet.charter, job.subject
        parts = {
            i: session.psigs[m.identity][0]
            for i, m in enumerate(charter.members)
            if m.identity in session.psigs
        }
        parts |= {
            s.participant: subject.offers.signatures[s.participant]
            for s in session.signers
            if s.participant in subject.offers.signatures
        }
        missing = [signer for signer in session.signers if signer.participant not in parts]
        tasks = subject.tasks(frozenset(signer.participant for signer in session.signers))
        try:
            if missing:
                subject.route.group.check(session.signers, parts, tasks)
                self._keep_for_cosigners(job, session, parts, turn)
                return
            signatures = subject.route.group.aggregate(session.signers, parts, tasks)
        except Blame as blame:
            guilty = {charter.members[index].identity for index in blame.culprits if index < charter.n}
            faults = {identity: ("psig-invalid", session.psigs[identity][1]) for identity in guilty}
            self._convict(job, session, faults, turn)
            return
        session.open = False
        signed = Signed(signatures, tuple(s.participant for s in session.signers))
        self._finalise_or_close(job, signed, turn)

    def _finalise(self, job: Job, signed: Signed, turn: Turn) -> None:
        """Finalise and fully verify the transaction, then end the request. Raise BadRequest on failure."""
        transaction = job.subject.finalise(signed)
        self._end(job, Final(signed.signatures, signed.signers, transaction), turn)

    def _keep_for_cosigners(
        self, job: Job, session: Session, parts: Mapping[int, Sequence[bytes]], turn: Turn
    ) -> None:
        session.open = False
        if job.state != State.OPEN:
            return
        given = tuple(
            SignerPart(s.participant, s.pubnonces, tuple(parts.get(s.participant, ())))
            for s in session.signers
        )
        turn.store(
            CosigningRecord(turn.now.wall_ms, job.subject.request_id, given), job.subject.wallet.wallet_id
        )
        self._replies.send_to_client(job, job.subject.client, turn)

    def held_parts(self, job: Job, message: Message, held: HeldParts, turn: Turn) -> None:
        """Accept a node's copy of its partial signatures for a signing session that this coordinator lost. The
        session is restored once every node in it has sent its copy.
        """
        subject, session_id = job.subject, message.header.session_id
        me = subject.wallet.charter.participant(message.header.sender)
        signers = tuple(Signer(part.participant, part.pubnonces) for part in held.signers)
        participants = frozenset(signer.participant for signer in signers)
        outside = {signer for signer in signers if signer.participant not in subject.route.nodes}
        is_valid = len(participants) == len(signers) and subject.route.admits(participants)
        # Parts made with nonces that no cosigner committed to could never be completed.
        if not is_valid or not subject.route.outsiders or outside != set(subject.outside(participants)):
            raise BadMessage("held-parts", "the signers do not form a quorum with cosigners for this request")
        mine = next((part.psigs for part in held.signers if part.participant == me), ())
        if me is None or not _is_part(subject, signers, me, mine, session_id):
            raise BadMessage(
                "held-parts", "the partial signatures are not this node's valid part of the named session"
            )
        kept = job.held.setdefault(message.header.sender, {})
        kept[session_id] = (mine, message.signed)
        while len(kept) > MAX_HELD_SESSIONS:
            kept.pop(next(iter(kept)))
        if job.holds_until_ms is None:
            job.holds_until_ms = turn.now.monotonic_ms + SESSION_LIFE_MS
        self._restore_session(job, session_id, signers, turn)

    def _restore_session(self, job: Job, session_id: bytes, signers: tuple[Signer, ...], turn: Turn) -> None:
        charter = job.subject.wallet.charter
        members = tuple(charter.members[s.participant].identity for s in signers if s.participant < charter.n)
        if all(session_id in job.held.get(member, {}) for member in members):
            given = {member: job.held[member][session_id] for member in members}
            self._finish(job, Session(session_id, members, signers, Order((), ()), 0, given), turn)

    def held_final(self, job: Job, held: HeldFinal, turn: Turn) -> None:
        """Finish a request from a node's copy of the final signatures. Raise BadMessage if they are invalid."""
        try:
            self._finalise(job, Signed(held.signatures, held.signers), turn)
        except BadRequest as bad:
            raise BadMessage("final-invalid", str(bad)) from None

    def cosigned(self, job: Job, message: Message, body: Cosigned, turn: Turn) -> None:
        """Finish a request using the external cosigners' signatures. If they are invalid, send the client an error."""
        try:
            signed = ended(job.subject, job.parts, body)
        except Blame:
            self._replies.reject(message.header, "cosign-invalid", turn)
            return
        except BadRequest as bad:
            self._replies.reject(message.header, bad.code, turn)
            return
        self._finalise_or_close(job, signed, turn)

    def _finalise_or_close(self, job: Job, signed: Signed, turn: Turn) -> None:
        try:
            self._finalise(job, signed, turn)
        except BadRequest as bad:
            self.close(job, bad.code, turn)

    def _end(self, job: Job, final: Final, turn: Turn) -> None:
        """Store the signed transaction as the result of this request. Other requests for the same transaction
        that are waiting for an external cosigner get the same result.
        """
        for affected in (job, *self._jobs.waiting(job)):
            self._end_one(affected, final, turn)

    def _end_one(self, job: Job, final: Final, turn: Turn) -> None:
        subject = job.subject
        wallet = subject.wallet
        record = FinalRecord(
            turn.now.wall_ms,
            subject.request_id,
            final.signatures,
            final.signers,
            final.transaction,
            *subject.next_indexes,
        )
        turn.store(record, wallet.wallet_id)
        self._replies.send_to_client(job, subject.client, turn)
        self._asking.ended(job, final, turn)

    def _convict(
        self, job: Job, session: Session, faults: Mapping[bytes, tuple[str, SignedMessage]], turn: Turn
    ) -> None:
        """Exclude the nodes in `faults` from signing this request, and store the signed messages that prove why."""
        session.open = False
        proof = tuple(part for entry in session.order.entries for part in (entry.verdict, entry.nonces))
        for identity, (code, answer) in faults.items():
            if identity not in job.culprits:
                job.culprits[identity] = code
                self._store_complaint(job, identity, (*proof, answer), turn)
        for node in session.psigs.keys() - job.culprits.keys():
            job.settle(node, session.session_id)
        self._replies.send_to_client(job, job.subject.client, turn)

    def _store_complaint(self, job: Job, node: bytes, proof: tuple[SignedMessage, ...], turn: Turn) -> None:
        job.nonces.pop(node, None)
        record = ComplaintRecord(turn.now.wall_ms, node, job.culprits[node], proof)
        turn.store(record, job.subject.wallet.wallet_id)

    def lost(self, job: Job, node: bytes, turn: Turn, about: bytes = NO_ID) -> None:
        """Give up the current signing session because `node` cannot finish it. This does not count as
        misbehaviour.

        Later sessions normally avoid `node`. If `node` refuses to sign with the peer `about`, they avoid that
        peer instead. A node can displace only one peer in this way for each request.
        """
        job.nonces.pop(node, None)
        session = job.current
        doubts = {other for doubter, other in job.doubts if doubter == node}
        if about in job.nodes:  # even if the session was already abandoned
            job.doubts.add((node, about))
        if session is not None and node in session.members and node not in session.psigs:
            if about in doubts:
                pause = job.insisting.setdefault(node, Backoff(longest_ms=VERDICT_LIFE_MS))
                pause.sent(turn.now.monotonic_ms)
            first = about in session.members and doubts <= {about}
            self.pass_over(job, session, [about if first else node], turn)

    def pass_over(self, job: Job, session: Session, nodes: Iterable[bytes], turn: Turn) -> None:
        """Give up a signing session because `nodes` did not sign. Prefer other signers until these nodes reply."""
        session.open = False
        for node in nodes:
            job.lose(node, session.session_id, turn.now)
        self._check_abandoned(job, session, turn)

    @staticmethod
    def close(job: Job, code: str, turn: Turn) -> None:
        """End a request without a signature, and store `code` as the reason."""
        turn.store(ClosedRecord(turn.now.wall_ms, job.subject.request_id, code), job.subject.wallet.wallet_id)


def _is_part(
    subject: Subject, signers: Sequence[Signer], me: int, psigs: tuple[bytes, ...], session_id: bytes
) -> bool:
    """Return True if `psigs` are participant `me`'s valid partial signatures for the session with this id."""
    counts = {len(psigs), *(len(signer.pubnonces) for signer in signers)}
    if counts != {subject.count} or not subject.route.group.uses_nonces:
        return False
    try:
        if subject.session_id(signers) != session_id:
            return False
        tasks = subject.tasks(frozenset(signer.participant for signer in signers))
        subject.route.group.check(signers, {me: psigs}, tasks)
    except (Blame, BadRequest, ValueError):
        return False
    return True
