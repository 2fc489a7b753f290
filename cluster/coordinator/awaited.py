"""Whose word is missing: for the code that rings at their devices. The coordinator decides nothing by it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING

from cluster.coordinator.job import Job
from cluster.coordinator.plans import Stage
from cluster.machine.step import Now
from cluster.messages.kinds import Decision, SignedMessage
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE

if TYPE_CHECKING:
    from cluster.coordinator.coordinator import Coordinator

__all__ = ["awaited", "said_by_others"]

PEOPLE = frozenset({ASK_PEOPLE, ASK_DISTINCT})
"""By these codes a node says that it asks people, and not its owner."""

MOST = 256
"""So many requests are looked at, the oldest first: it happens every second."""


def awaited(coordinator: Coordinator, now: Now) -> Mapping[bytes, frozenset[bytes]]:
    """Who is waited for (identity keys), by what waits: a request, a proposed wallet, a change of a policy."""
    persons = frozenset(person.identity for person in coordinator.roster.people)
    found = dict(coordinator.policies.awaited(now))
    for making in coordinator.keygen.makings.values():
        if making.stage == Stage.PROPOSED and making.expires_at_ms > now.wall_ms:
            members = frozenset(member.identity for member in making.charter.members)
            found[making.digest] = members - making.consents.keys()
    for job in islice(coordinator.signing.jobs.open(), MOST):
        request_id = job.subject.request_id
        people = persons - coordinator.people.who_said(request_id) if _waits_for_people(job) else frozenset()
        found[request_id] = frozenset(_silent(job)) | people
    return found


def said_by_others(coordinator: Coordinator, node: bytes) -> list[SignedMessage]:
    """The other nodes' newest verdicts on what is open for a node, as they signed them."""
    jobs = [job for job in islice(coordinator.signing.jobs.open(), MOST) if node in job.verdicts]
    return [signed for job in jobs for other, (_, signed) in job.verdicts.items() if other != node]


def _silent(job: Job) -> Iterator[bytes]:
    """The nodes that have not answered, or ask their owner."""
    for node in job.nodes:
        verdict = job.verdicts[node][0] if node in job.verdicts else None
        if verdict is None or (verdict.decision is Decision.ASK and PEOPLE.isdisjoint(verdict.codes)):
            yield node


def _waits_for_people(job: Job) -> bool:
    """Whether a node asks people, or gives them time to object."""
    return any(
        verdict.decision is Decision.WAIT or not PEOPLE.isdisjoint(verdict.codes)
        for verdict, _ in job.verdicts.values()
    )
