"""Finds the nodes and approvers whose reply is still needed, so that they can be sent push notifications."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING

from cluster.coordinator.signing.job import Job
from cluster.coordinator.wallets.keygens import Stage
from cluster.protocol.board.announced_changes import announcements
from cluster.protocol.board.payee_words import ASKS_NOW
from cluster.protocol.machine.step import Now
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Answer
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.messages.kinds import NO_ID, Decision, SignedMessage
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE

if TYPE_CHECKING:
    from cluster.coordinator.coordinator import Coordinator

__all__ = ["awaited", "is_news", "peer_verdicts"]

PEOPLE = frozenset({ASK_PEOPLE, ASK_DISTINCT})
"""The verdict codes which mean that a node is waiting for approvers, not for its owner."""

MOST = 256
"""The maximum number of open requests to examine, oldest first. The limit keeps this once-a-second scan cheap."""

MAX_CHANGES = 8
"""The most policy changes of one node for which anybody is notified."""

OVERRULED_MS = 5 * 60_000
"""How long those who refused a payment that was signed all the same are listed, so that they are notified once."""

_OVERRULED = b"overruled"


def awaited(coordinator: Coordinator, now: Now) -> Mapping[bytes, frozenset[bytes]]:
    """Map each pending request, proposed wallet and change of policy or members to those who have yet to reply."""
    persons = frozenset(person.identity for person in coordinator.roster.people)
    pending = {**dict(_policy_changes(coordinator, now)), **_proposals(coordinator, now.wall_ms)}
    for keygen in coordinator.keygen.makings.values():
        if keygen.stage == Stage.PROPOSED and keygen.expires_at_ms > now.wall_ms:
            members = frozenset(member.identity for member in keygen.charter.members)
            pending[keygen.digest] = members - keygen.consents.keys()
    voters = persons.union(coordinator.roster_store.voting_nodes())
    for change in coordinator.roster_store.open.values():
        votes = coordinator.roster_store.votes(change.id).items()
        pending[change.id] = voters - {
            author for author, vote in votes if vote.body.answer is not Answer.NONE
        }
        pending[change.id + b"again"] = _asked_again(coordinator.roster_store, change.id)
    pending.update(_resharing(coordinator.roster_store))
    for job in islice(coordinator.signing.jobs.open(), MOST):
        request_id = job.subject.request_id
        people = (
            persons - coordinator.people.who_replied(request_id) if _waits_for_people(job) else frozenset()
        )
        pending[request_id] = frozenset((*_silent(job), *people))
    for at_ms, request_id, nodes in coordinator.signing.news.refused:
        overruled = nodes | coordinator.people.who_rejected(request_id)
        if overruled and now.monotonic_ms < at_ms + OVERRULED_MS:
            pending[request_id + _OVERRULED] = overruled
    return pending


def is_news(subject: bytes) -> bool:
    """Return True if a key of `awaited` stands for something that its members must learn, and need not reply to."""
    return subject[len(NO_ID) :] == _OVERRULED


def peer_verdicts(coordinator: Coordinator, node: bytes) -> list[SignedMessage]:
    """Return the verdicts that other nodes gave on the open requests for which `node` has also given a verdict."""
    jobs = [job for job in islice(coordinator.signing.jobs.open(), MOST) if node in job.verdicts]
    return [signed for job in jobs for other, (_, signed) in job.verdicts.items() if other != node]


def _policy_changes(coordinator: Coordinator, now: Now) -> Iterator[tuple[bytes, frozenset[bytes]]]:
    """Yield the id of each looser policy that waits, with the nodes and approvers who have not replied."""
    roster = coordinator.roster
    everybody = frozenset(entry.identity for entry in (*roster.nodes, *roster.people))
    for node in roster.nodes:
        for change in announcements(coordinator.board, node.identity, now.wall_ms)[-MAX_CHANGES:]:
            if not change.ends:
                yield change.terms.id, everybody - {node.identity} - change.repliers()


def _asked_again(roster_store: RosterStore, proposal_id: bytes) -> frozenset[bytes]:
    """Return the nodes whose owners may have to approve a change of members now that its delay has passed."""
    nodes = set(roster_store.voting_nodes())
    votes = {author: vote.body for author, vote in roster_store.votes(proposal_id).items() if author in nodes}
    signed = roster_store.history.signers(proposal_id).union(
        key for key, vote in votes.items() if vote.endorsement
    )
    refused = {key for key, vote in votes.items() if vote.answer is Answer.NO}
    # A phone's own delay is not known here. Another node's signature shows that a delay has passed.
    return frozenset(nodes - signed - refused if signed else ())


def _resharing(roster_store: RosterStore) -> Iterator[tuple[bytes, frozenset[bytes]]]:
    """Yield an id for each step that a change of nodes is waiting for, with the nodes that could take it."""
    for topic, attempt in roster_store.dealings.attempts.items():
        if not attempt.is_linked or attempt.has_failed:
            continue
        dealt = attempt.dealt()
        if len(dealt) < attempt.parent.target.t:
            yield topic + b"deal", frozenset(attempt.dealers).difference(dealt)
        else:
            yield topic + b"certify", frozenset(attempt.target.holders).difference(attempt.certificates())
    for chain in roster_store.history.shares.values():
        yield chain.current.id + b"acknowledge", chain.awaited(chain.current)


def _silent(job: Job) -> Iterator[bytes]:
    """Yield the nodes that have sent no verdict or are waiting for their owner."""
    for node in job.nodes:
        verdict = job.verdicts[node][0] if node in job.verdicts else None
        if verdict is None or (verdict.decision is Decision.ASK and PEOPLE.isdisjoint(verdict.codes)):
            yield node


def _waits_for_people(job: Job) -> bool:
    """Return True if any node is waiting for approvers, or for a delay during which approvers may object."""
    return any(
        verdict.decision is Decision.WAIT or not PEOPLE.isdisjoint(verdict.codes)
        for verdict, _ in job.verdicts.values()
    )


def _proposals(coordinator: Coordinator, wall_ms: int) -> dict[bytes, frozenset[bytes]]:
    """Map each recent proposal to all nodes to the nodes and approvers whose reply it needs."""
    roster, awaited = coordinator.roster, {}
    parties = [entry.identity for entry in (*roster.nodes, *roster.people)]
    for dossier in (it for it in coordinator.payees.dossiers.values() if it.expires_at_ms > wall_ms):
        unheard = (node.identity for node in roster.nodes if node.identity not in dossier.reports)
        lacking = (who for who in parties if dossier.awaits(who, roster, wall_ms))
        is_over = dossier.state(wall_ms) == PayeeState.CANCELLED
        awaited[dossier.id] = frozenset(() if is_over else (*unheard, *lacking))
        # A phone learns that its cooldown is over only while it runs, so the other nodes' ends must wake it.
        is_due = bool(dossier.nodes_in(PayeeState.IN_FORCE))
        asking = {node: report for node, report in dossier.reports.items() if report.needs_owner}
        awaited[dossier.id + b"again"] = frozenset(
            it for it in asking if is_due or asking[it].why in ASKS_NOW
        )
    return awaited
