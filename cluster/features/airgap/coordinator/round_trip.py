"""The state of a request while an air-gapped signer signs it: reserved nonces and partly signed sessions.

The state is kept in memory only. After a coordinator restart, the user imports the signers' answers again, and
the online nodes are asked for their nonces again.

An online node reserves one set of nonces for all quorums, and signs for only one. If one of two online signers fails
after the order, the other's nonces are used up, which may cost a second round trip.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from cluster.coordinator.signing.job import Answered, Job, Session
from cluster.coordinator.signing.sessions import SESSION_LIFE_MS
from cluster.features.airgap.protocol.bundles import read_nonces, seat_of
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind, Order, OrderEntry, PartialSignatures, SignedMessage
from cluster.protocol.messages.spending.offline import MAX_QUORUMS, HeldOffline, SignedOffline
from cluster.protocol.requests.approvals import Approval, conditions_of, read_approval
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme import Blame, Signer

MAX_ATTEMPTS = 6
"""The limit on sessions per request and set of air-gapped signers. Any node could claim to be air-gapped."""


@dataclass(frozen=True, slots=True)
class SessionPart:
    """One node's contribution to a signing session: its approval, its nonces and, if air-gapped, its signatures."""

    entry: OrderEntry
    approval: Approval
    answer: Answered | None = None


@dataclass(slots=True)
class RoundTrip:
    """The state of one request between exporting it to an air-gapped signer and completing its signature.

    `reserved` holds the online nodes' approvals and reserved nonces, by participant index. `signed` holds the
    air-gapped signers' partial signatures, by (session id, signers).
    """

    job: Job
    reserved: dict[int, SessionPart] = field(default_factory=dict)
    signed: dict[tuple[bytes, tuple[int, ...]], dict[int, SessionPart]] = field(default_factory=dict)
    held: dict[int, dict[tuple[int, ...], SignedMessage]] = field(default_factory=dict)
    """The nonces of each air-gapped signer that waits for a second bundle, by set of signers."""
    node: bytes = NO_ID
    """The air-gapped signer whose answer was imported last."""
    asked_at_ms: int = 0
    tries: Counter[frozenset[int]] = field(default_factory=Counter)

    def reserve(self, node: bytes, entry: OrderEntry, now: Now) -> None:
        """Store an online node's approval and reserved nonces. Raise BadMessage if other nodes would reject them."""
        approval = self._read(node, entry, now)
        if approval.signed != NO_ID:
            raise BadMessage("nonces-used", "the nonces already belong to a session")
        self.reserved[approval.participant] = SessionPart(entry, approval)

    def take(self, node: bytes, verdict: SignedMessage, part: SignedOffline, now: Now) -> None:
        """Store an air-gapped signer's nonces and partial signatures. Raise BadMessage if for another request."""
        subject, entry = self.job.subject, OrderEntry(verdict, part.nonces)
        approval, psigs = self._read(node, entry, now), open_inner(part.psigs, Kind.PARTIAL_SIGNATURES)
        assert isinstance(psigs.body, PartialSignatures)
        signers = frozenset(part.signers)
        if (
            (psigs.header.sender, psigs.header.session_id) != (node, approval.signed)
            or len(psigs.body.psigs) != subject.count
            or approval.participant not in signers
            or not subject.admits(signers, frozenset())
        ):
            raise BadMessage(
                "answer-session", "the partial signatures do not belong to a session of this request"
            )
        given = self.signed.setdefault((approval.signed, tuple(sorted(signers))), {})
        given[approval.participant] = SessionPart(entry, approval, (psigs.body.psigs, part.psigs))
        self.node = node
        if self._holds(approval):
            del self.held[approval.participant]
        own_sessions = [name for name, parts in self.signed.items() if approval.participant in parts]
        for name in own_sessions[: -2 * MAX_QUORUMS]:
            del self.signed[name]

    def _holds(self, approval: Approval) -> bool:
        """Return True if a signer has signed with nonces that it held, which wipes all that it held."""
        held = self.held.get(approval.participant, {}).values()
        return any(read_nonces(nonces, self.job.subject).pubnonces == approval.pubnonces for nonces in held)

    def hold(self, node: bytes, parts: Sequence[HeldOffline]) -> None:
        """Replace the nonces for which an air-gapped signer waits. Raise BadMessage unless they are its own."""
        subject = self.job.subject
        participant = subject.wallet.charter.participant(node)
        if participant is None or any(
            read_nonces(it.nonces, subject).participant != participant for it in parts
        ):
            raise BadMessage("nonces-invalid", "the nonces are invalid or from another node")
        self.held[participant] = {part.signers: part.nonces for part in parts}

    def forget_held(self, node: bytes) -> None:
        """Drop the nonces of an air-gapped signer that has wiped them."""
        for participant in self.job.subject.wallet.charter.participants([node]):
            self.held.pop(participant, None)

    def held_for(self, signers: tuple[int, ...]) -> dict[int, SignedMessage]:
        """Return the nonces that air-gapped signers hold for one set of signers, by participant index."""
        return {participant: held[signers] for participant, held in self.held.items() if signers in held}

    def unfinished(
        self, signers: tuple[int, ...], offline: frozenset[int]
    ) -> tuple[list[int], tuple[SignedMessage, ...]]:
        """Find a session of `signers` that some of the `offline` ones have signed, and whose nonces all still exist.

        Return those that have yet to sign it, and the nonces of all `offline` ones. Both are empty if there is none.
        """
        subject = self.job.subject
        for (session_id, named), given in self.signed.items():
            lacking = sorted(offline - given.keys())
            if named != signers or not lacking:
                continue
            if not subject.nonce_count:
                return lacking, ()
            reserved = {
                index: part.entry.nonces for index, part in self.reserved.items() if index not in offline
            }
            nonces = (
                self.held_for(signers)
                | reserved
                | {index: part.entry.nonces for index, part in given.items()}
            )
            if nonces.keys() >= {*signers, *offline}:
                session = [read_nonces(nonces[index], subject) for index in signers]
                if subject.session_id(session) == session_id:
                    return lacking, tuple(nonces[index] for index in sorted(offline))
        return [], ()

    def next_signer(self, offline: frozenset[int], last: int) -> int | None:
        """Return which of several air-gapped signers needs a bundle after `last` has answered, or None if none does."""
        for signers in dict.fromkeys(signers for _, signers in self.signed):
            if lacking := self.unfinished(signers, offline)[0]:
                return lacking[0]
        if offline.isdisjoint(self.held):
            return None
        return min(offline, key=lambda index: (index in self.held, index == last, index))

    def _read(self, node: bytes, entry: OrderEntry, now: Now) -> Approval:
        subject = self.job.subject
        approval = read_approval(
            entry,
            subject.wallet.charter,
            subject.request_id,
            subject.spend_id,
            subject.nonce_count,
            now.wall_ms,
        )
        if approval.identity != node or not subject.route.group.nonces_valid(approval.pubnonces):
            raise BadMessage("nonces-invalid", "the nonces are invalid or from another node")
        return approval

    def next_session(self, roster: Roster, now: Now) -> Session | None:
        """Return a session that can finish now, preferring nodes with few failures, or None.

        A session is dropped if a node has lost its nonces. A session starts only if every online signer has
        just confirmed that it still has its nonces; otherwise the other signers would use up theirs for
        nothing.
        """
        job, possible = self.job, []
        for (session_id, signers), offline in list(self.signed.items()):
            available = self.reserved | offline
            if (
                not all(participant in available for participant in signers)
                or self.tries[frozenset(offline)] >= MAX_ATTEMPTS
            ):
                continue
            given = [available[participant] for participant in signers]
            session = _session(session_id, given, now)
            if job.subject.session_id(session.signers) != session_id or job.culprits.keys() & session.members:
                del self.signed[session_id, signers]
            elif all(job.rested(node, now) for node in session.members) and _meets_conditions(given, roster):
                possible.append(session)
        possible.sort(key=lambda session: sum(job.losses.get(node, 0) for node in session.members))
        return next(filter(self._try, possible), None)

    def _try(self, session: Session) -> bool:
        """Count an attempt at `session`. Return True if its air-gapped signers' partial signatures are valid.

        Checking first keeps the online nodes from using up their nonces on a session that cannot finish.
        """
        subject, signers = self.job.subject, tuple(item.participant for item in session.signers)
        offline = self.signed[session.session_id, signers]
        self.tries[frozenset(offline)] += 1
        psigs = {item: given.answer[0] for item, given in offline.items() if given.answer is not None}
        try:
            subject.route.group.check(session.signers, psigs, subject.tasks(frozenset(signers)))
        except Blame:
            del self.signed[session.session_id, signers]
            return False
        for item in signers:
            self.reserved.pop(item, None)
        return True

    def awaited(self) -> tuple[bytes, ...]:
        """Return the nodes that a partly signed session is waiting for."""
        members = self.job.subject.wallet.charter.members
        lacking = {
            participant
            for (_, signers), given in self.signed.items()
            for participant in signers
            if participant not in given
        }
        return tuple(
            members[participant].identity for participant in sorted(lacking - self.reserved.keys() or lacking)
        )


def _meets_conditions(given: list[SessionPart], roster: Roster) -> bool:
    """Return True if the signers in `given` are a combination that every online signer's policy accepts."""
    seats = [seat_of(roster, part.approval.identity, part.approval.verdict.policy_digest) for part in given]
    online = (part.approval.verdict for part in given if part.answer is None)
    return not any(fault for verdict in online for fault in conditions_of(verdict).faults(seats))


def _session(session_id: bytes, given: list[SessionPart], now: Now) -> Session:
    return Session(
        session_id,
        tuple(part.approval.identity for part in given),
        tuple(Signer(part.approval.participant, part.approval.pubnonces) for part in given),
        Order(tuple(part.entry for part in given)),
        now.monotonic_ms + SESSION_LIFE_MS,
        {part.approval.identity: part.answer for part in given if part.answer is not None},
    )
