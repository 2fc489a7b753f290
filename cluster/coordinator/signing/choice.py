"""Chooses the signers of the next session, as in ROAST: responsive nodes first, then those that failed before.

A node that leaves a session unanswered is set aside until it answers that session; other messages from it do
not count. Each failed session thus sets aside a new node, so n-t+1 sessions suffice while t honest nodes
respond. Nodes that were set aside are retried only if the others form no quorum, fewest failures first and with
increasing backoff.

If one node refuses to sign with another, the two are kept apart as long as some quorum has no such pair. The
honest nodes form such a quorum, so it is found even if each of them distrusts several others.

A retiring node is chosen only if the others form no quorum, and never with a node that would refuse it.

Plain ROAST has no timeouts, and would exclude an honest node for good if that restarted. The bound of n-t+1 needs
clocks within 15 s, or a malicious node can send nonces that the coordinator accepts and a signer sees as expired.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import combinations

from msgspec import Struct

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job
from cluster.coordinator.signing.stop_gate import StopGate
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.requests.approvals import conditions_of
from cluster.protocol.requests.request_store import SPARE_SESSIONS
from cluster.protocol.roster.roster import Roster, Standing
from policy.quorum import Conditions, Seat

PATIENCE_MS = 8_000
"""How long to wait for a node's verdict or nonces before retrying nodes that failed earlier."""

PREFERENCE_MS = 1_000
"""How long to delay signing with a ready quorum while the nodes of a more preferred quorum may still reply."""

MAX_SEARCHED = 8
"""With at most this many candidates, an exhaustive search follows if the greedy one fails."""


class QuorumSelector:
    """Selects the quorum for a request's next signing session."""

    gate: StopGate
    """Keeps out the nodes that have yet to confirm a stop. The coordinator sets this."""

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._roster = roster
        self._presence = presence

    def tiers(self, job: Job, now: Now) -> Iterator[list[bytes]]:
        """Yield lists of nodes to pick signers from, best first. The first list has the responsive nodes that
        approved the request, and later lists add approving nodes that failed in earlier sessions.
        """
        approving = [node for node in job.approving(now) if self._may_sign(job, node)]
        approving = self.gate.informed(
            job, approving, lambda some: self.quorum(job, some, now) is not None, now
        )
        responsive = [
            node for node in approving if not job.owes(node) and not _nonces_overdue(job, node, now)
        ]
        if retiring := self.retiring(job):
            yield [node for node in responsive if node not in retiring]
            if self._awaits_staying(job, now):
                return
        yield responsive
        if len(job.sessions) >= SPARE_SESSIONS or self._awaits_verdict(job, now):
            return
        others = [node for node in approving if node not in responsive and job.rested(node, now)]
        for max_losses in sorted({job.losses.get(node, 0) for node in others}):
            yield responsive + [node for node in others if job.losses.get(node, 0) <= max_losses]

    def retiring(self, job: Job) -> frozenset[bytes]:
        """Return the nodes that sign for a request's wallet only until their successors have shares."""
        standing = self._roster.standing
        return frozenset(node for node in job.nodes if standing(node, job.wallet_id) is Standing.RETIRING)

    def _awaits_staying(self, job: Job, now: Now) -> bool:
        """Return True if a request is so new that a running node's verdict may yet spare the retiring ones."""
        silent = set(job.nodes) - job.verdicts.keys() - self.retiring(job)
        is_new = now.monotonic_ms - job.begun_at_ms < PREFERENCE_MS
        return is_new and any(self._presence.serves(node, now.monotonic_ms) for node in silent)

    def _refused_retiring(self, job: Job, node: bytes) -> frozenset[bytes]:
        """Return the retiring nodes that a node will not sign with. Trying anyway would use up the sessions."""
        return frozenset(other for other in self.retiring(job) if (node, other) in job.doubts)

    def _may_sign(self, job: Job, node: bytes) -> bool:
        """Return False for a node that could not read an order, or that the wallet's other nodes have removed."""
        is_unable = self._presence.mismatched(node) or self._presence.is_behind(node, job.wallet_id)
        return not is_unable and self._roster.standing(node, job.wallet_id).may_act

    def quorum(self, job: Job, nodes: list[bytes], now: Now) -> frozenset[int] | None:
        """Return the participant indexes of the most preferred quorum among `nodes`, or None if there is none."""
        apart = job.doubts
        if apart and self._among(job, job.approving(now), apart) is None:
            # Some reported distrust may be false or out of date.
            paused = {node for node, pause in job.insisting.items() if not pause.is_due(now.monotonic_ms)}
            apart = {(doubter, other) for doubter, other in apart if doubter in paused}
        return self._among(job, nodes, apart)

    def approvers(self, job: Job, least: int, without: Container[bytes], now: Now) -> tuple[bytes, ...]:
        """Return `least` or more approving nodes that are online and meet each other's conditions, or ()."""
        nodes = [
            node
            for node in job.approving(now)
            if node not in without and self._presence.serves(node, now.monotonic_ms)
        ]

        def among(some: list[bytes]) -> tuple[bytes, ...]:
            return choose([self._candidate(job, node, set()) for node in some], least) or ()

        return among(self.gate.informed(job, nodes, lambda some: bool(among(some)), now))

    def _among(self, job: Job, nodes: list[bytes], apart: set[tuple[bytes, bytes]]) -> frozenset[int] | None:
        subject = job.subject
        charter, quorums = subject.wallet.charter, subject.quorums
        if quorums is None:
            if len(nodes) < subject.route.least:
                return None
            fastest = choose([self._candidate(job, node, apart) for node in nodes], subject.route.least)
            return None if fastest is None else charter.participants(fastest)
        candidates = {charter.participant(node): self._candidate(job, node, apart) for node in nodes}
        known = {
            participant: candidate for participant, candidate in candidates.items() if participant is not None
        }
        return choose_exact(known, quorums, subject.route.nodes)

    def awaits_better(self, job: Job, chosen: frozenset[int], now: Now) -> bool:
        """Return True if signing should wait briefly, as a quorum that ranks above `chosen` may yet become ready."""
        quorums = job.subject.quorums
        if quorums is None or quorums[0] == chosen:
            return False
        if job.possible_since_ms is None:
            job.possible_since_ms = now.monotonic_ms
        if now.monotonic_ms - job.possible_since_ms >= PREFERENCE_MS:
            return False
        better = quorums[: quorums.index(chosen)]
        return any(
            all(self._may_still_sign(job, i, now) for i in q & job.subject.route.nodes) for q in better
        )

    def _may_still_sign(self, job: Job, participant: int, now: Now) -> bool:
        node = job.subject.wallet.charter.members[participant].identity
        if node in job.culprits or node in job.stalled or job.losses.get(node):
            return False
        verdict = job.verdicts.get(node)
        return self._presence.serves(node, now.monotonic_ms) and (
            verdict is None or verdict[0].decision is Decision.APPROVE
        )

    def _awaits_verdict(self, job: Job, now: Now) -> bool:
        """Return True if a responsive node's verdict is still due. Until then, nodes that failed are not retried."""
        if job.lost_at_ms is None or now.monotonic_ms - job.lost_at_ms >= PATIENCE_MS:
            return False
        return any(
            self._presence.serves(node, now.monotonic_ms) and not job.owes(node) and node not in job.culprits
            for node in job.nodes
            if node not in job.verdicts or job.stale(node, now)
        )

    def _candidate(self, job: Job, node: bytes, apart: set[tuple[bytes, bytes]]) -> Candidate:
        verdict, _ = job.verdicts[node]
        entry = self._roster.node(node)
        role = entry.role if entry is not None else ""
        doubts = frozenset(other for doubter, other in apart if doubter == node)
        doubts |= self._refused_retiring(job, node)
        return Candidate(node, Seat(role, verdict.policy_digest), conditions_of(verdict), doubts)


def _nonces_overdue(job: Job, node: bytes, now: Now) -> bool:
    """Return True if the node has left a nonce request unanswered for PATIENCE_MS."""
    asked_at_ms = job.asked_at_ms.get(node)
    return asked_at_ms is not None and now.monotonic_ms - asked_at_ms >= PATIENCE_MS


# Chooses signers so that every signer's policy accepts the others. Nodes that replied first are preferred.


class Candidate(Struct, frozen=True):
    """A node that is ready to sign. `seat` is its role and policy digest, `conditions` is what its policy
    demands of co-signers, and `doubts` lists the nodes that it refuses to sign with.
    """

    node: bytes
    seat: Seat
    conditions: Conditions
    doubts: frozenset[bytes] = frozenset()


def choose(candidates: list[Candidate], t: int) -> tuple[bytes, ...] | None:
    """Return `t` or more candidates that meet each other's conditions, preferring those listed first, or None.

    The search starts with the first `t` and adds candidates until every member's conditions hold. If that is
    impossible, one candidate is dropped and the search restarts, so it ends within len(candidates) rounds. If
    that fails and there are at most MAX_SEARCHED candidates, every set is tried.
    """
    pool = list(candidates)
    while len(pool) >= t:
        chosen = pool[:t]
        unsatisfied = _grow(chosen, pool)
        if unsatisfied is None:
            return _nodes(chosen)
        pool.remove(_to_drop(unsatisfied, chosen, pool))
    return _exhaustive_search(candidates, t) if len(candidates) <= MAX_SEARCHED else None


def choose_exact(
    candidates: Mapping[int, Candidate], quorums: Iterable[frozenset[int]], nodes: frozenset[int]
) -> frozenset[int] | None:
    """Return the first quorum whose nodes are all candidates and meet each other's conditions, or None.

    Args:
        candidates: the ready nodes, by participant index.
        nodes: the participants that are nodes. The others have no conditions.
    """
    for quorum in quorums:
        members = quorum & nodes
        if members <= candidates.keys():
            chosen = [candidates[participant] for participant in sorted(members)]
            if not any(_is_unsatisfied(candidate, chosen) for candidate in chosen):
                return quorum
    return None


def _exhaustive_search(candidates: list[Candidate], t: int) -> tuple[bytes, ...] | None:
    for size in range(t, len(candidates) + 1):
        for chosen in combinations(candidates, size):
            if not any(_is_unsatisfied(candidate, list(chosen)) for candidate in chosen):
                return _nodes(list(chosen))
    return None


def _nodes(chosen: list[Candidate]) -> tuple[bytes, ...]:
    return tuple(candidate.node for candidate in chosen)


def _grow(chosen: list[Candidate], pool: list[Candidate]) -> Candidate | None:
    """Extend `chosen` from `pool` until each node's policy accepts the group. Return a node that objects, or None."""
    while True:
        unsatisfied = next((c for c in chosen if _is_unsatisfied(c, chosen)), None)
        if unsatisfied is None or _distrusted(unsatisfied, chosen):
            return unsatisfied
        rest = [candidate for candidate in pool if candidate not in chosen]
        fitting = [candidate for candidate in rest if _helps(candidate, unsatisfied, chosen)]
        if not fitting:
            return unsatisfied
        chosen.append(fitting[0])


def _helps(candidate: Candidate, unsatisfied: Candidate, chosen: list[Candidate]) -> bool:
    """Return True if adding `candidate` to `chosen` supplies a role or signer count that `unsatisfied` requires."""
    roles = {other.seat.role for other in chosen}
    missing = set(unsatisfied.conditions.roles) - roles
    forbidden_alone = [never for never in unsatisfied.conditions.never_only if roles <= never]
    if missing:
        return candidate.seat.role in missing
    if forbidden_alone:
        return candidate.seat.role not in forbidden_alone[0]
    return len(chosen) < unsatisfied.conditions.need_nodes


def _is_unsatisfied(candidate: Candidate, chosen: list[Candidate]) -> bool:
    faults = candidate.conditions.faults([other.seat for other in chosen])
    return bool(_distrusted(candidate, chosen)) or any(True for _ in faults)


def _distrusted(candidate: Candidate, chosen: list[Candidate]) -> list[Candidate]:
    """Return the chosen nodes that this candidate refuses to sign with."""
    return [other for other in chosen if other.node in candidate.doubts]


def _to_drop(unsatisfied: Candidate, chosen: list[Candidate], pool: list[Candidate]) -> Candidate:
    """Pick a node to exclude from a failed quorum: of `unsatisfied` and the peers it rejects, the most disputed."""

    def pairs(one: Candidate) -> int:
        return sum(one.node in other.doubts or other.node in one.doubts for other in pool)

    return max((unsatisfied, *_distrusted(unsatisfied, chosen)), key=pairs)
