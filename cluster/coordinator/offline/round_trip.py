"""One request on its way to offline nodes and back: who reserved nonces, and which sessions are half signed.

It is only in memory. After a restart the same answer is imported again, and the nodes are asked again.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from cluster.coordinator.job import Answered, Job, Session
from cluster.coordinator.sessions import SESSION_LIFE_MS
from cluster.machine.step import Now
from cluster.messages.codec import BadMessage, open_inner
from cluster.messages.kinds import NO_ID, Kind, Order, OrderEntry, PartialSignatures, SignedMessage
from cluster.messages.offline import MAX_QUORUMS, Quorum, SignedOffline
from cluster.requests.approvals import Approval, conditions_of, read_approval
from cluster.requests.bundles import seat_of
from cluster.roster.roster import Roster
from cluster.wallets.scheme import Blame, Signer

MOST_TRIES = 6
"""So many sessions of a request are ordered for the same offline nodes: any node can answer as if it were one."""


@dataclass(frozen=True, slots=True)
class Given:
    """One node's entry for an order; an offline node's `answer` comes with it."""

    entry: OrderEntry
    approval: Approval
    answer: Answered | None = None


@dataclass(slots=True)
class RoundTrip:
    """`reserved` is by participant, and of the last few seconds; `signed` is by session and its signers."""

    job: Job
    reserved: dict[int, Given] = field(default_factory=dict)
    signed: dict[tuple[bytes, tuple[int, ...]], dict[int, Given]] = field(default_factory=dict)
    drawn: dict[bytes, Quorum] = field(default_factory=dict)
    """Each offline node of a quorum must find the same numbers in its bundle."""
    node: bytes = NO_ID
    """The offline node that answered last."""
    asked_at_ms: int = 0
    tries: Counter[frozenset[int]] = field(default_factory=Counter)

    def reserve(self, node: bytes, entry: OrderEntry, now: Now) -> None:
        """A node approves, and keeps these nonces; BadMessage when no other node would believe it."""
        approval = self._read(node, entry, now)
        if approval.signed != NO_ID:
            raise BadMessage("nonces-used", "they name a session")
        self.reserved[approval.participant] = Given(entry, approval)

    def take(self, node: bytes, verdict: SignedMessage, part: SignedOffline, now: Now) -> None:
        """An offline node has signed a session; BadMessage when that is none of this request."""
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
            raise BadMessage("answer-session", "it is no part of a session of this request")
        given = self.signed.setdefault((approval.signed, tuple(sorted(signers))), {})
        given[approval.participant] = Given(entry, approval, (psigs.body.psigs, part.psigs))
        self.node = node
        its = [name for name, parts in self.signed.items() if approval.participant in parts]
        for name in its[: -2 * MAX_QUORUMS]:
            del self.signed[name]

    def _read(self, node: bytes, entry: OrderEntry, now: Now) -> Approval:
        about = self.job.subject
        approval = read_approval(
            entry, about.wallet.charter, about.request_id, about.spend_id, about.nonce_count, now.wall_ms
        )
        if approval.identity != node or not about.route.group.takes_nonces(approval.pubnonces):
            raise BadMessage("nonces-invalid", "they are not this node's nonces")
        return approval

    def next_session(self, roster: Roster, now: Now) -> Session | None:
        """One that can be finished now, with the nodes that failed least; those whose nonces are lost are forgotten.

        Its nodes have just said that they still have their nonces: else the others would use theirs up in vain.
        """
        job, possible = self.job, []
        for (session_id, signers), offline in list(self.signed.items()):
            here = self.reserved | offline
            if not all(one in here for one in signers) or self.tries[frozenset(offline)] >= MOST_TRIES:
                continue
            given = [here[one] for one in signers]
            session = _session(session_id, given, now)
            if job.subject.session_id(session.signers) != session_id or job.culprits.keys() & session.members:
                del self.signed[session_id, signers]
            elif all(job.rested(node, now) for node in session.members) and _is_wanted(given, roster):
                possible.append(session)
        possible.sort(key=lambda session: sum(job.losses.get(node, 0) for node in session.members))
        return next(filter(self._try, possible), None)

    def _try(self, session: Session) -> bool:
        """Count a try; whether the offline parts are valid. Reserved nonces serve once, so none are spent on a lie."""
        subject, signers = self.job.subject, tuple(one.participant for one in session.signers)
        offline = self.signed[session.session_id, signers]
        self.tries[frozenset(offline)] += 1
        psigs = {one: given.answer[0] for one, given in offline.items() if given.answer is not None}
        try:
            subject.route.group.check(session.signers, psigs, subject.tasks(frozenset(signers)))
        except Blame:
            del self.signed[session.session_id, signers]
            return False
        for one in signers:
            self.reserved.pop(one, None)
        return True

    def awaited(self) -> tuple[bytes, ...]:
        """The nodes that some half-signed session lacks."""
        members = self.job.subject.wallet.charter.members
        lacking = {one for (_, signers), given in self.signed.items() for one in signers if one not in given}
        return tuple(members[one].identity for one in sorted(lacking - self.reserved.keys() or lacking))


def _is_wanted(given: list[Given], roster: Roster) -> bool:
    """Whether those that have yet to sign would do so in this company."""
    seats = [seat_of(roster, one.approval.identity, one.approval.verdict.policy_digest) for one in given]
    online = (one.approval.verdict for one in given if one.answer is None)
    return not any(fault for verdict in online for fault in conditions_of(verdict).faults(seats))


def _session(session_id: bytes, given: list[Given], now: Now) -> Session:
    return Session(
        session_id,
        tuple(one.approval.identity for one in given),
        tuple(Signer(one.approval.participant, one.approval.pubnonces) for one in given),
        Order(tuple(one.entry for one in given)),
        now.monotonic_ms + SESSION_LIFE_MS,
        {one.approval.identity: one.answer for one in given if one.answer is not None},
    )
