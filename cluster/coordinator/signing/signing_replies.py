"""The coordinator's signing messages that need no answer: status reports to clients, and objections to signers."""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import JobTrace
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.tags import EarlierRequest
from cluster.protocol.messages.kinds import (
    Final,
    Header,
    Kind,
    NodeStatus,
    PartlySigned,
    Status,
)
from cluster.protocol.messages.states import StatusState
from cluster.protocol.messages.status import AirGap
from cluster.protocol.wallets.charter import Charter

REPORTS_AT_ONCE, REPORT_EVERY_MS = 32, 100
"""The rate at which a client is sent unasked reports on older requests that stay open."""

_OVER_A_DAY_MS = 25 * 3_600_000


class SigningReplies:
    """Builds and sends the coordinator's signing messages."""

    def __init__(self, presence: Presence) -> None:
        self._presence = presence
        self._rates = rate_limits(REPORTS_AT_ONCE, REPORT_EVERY_MS)

    def report(self, job: Job, turn: Turn) -> None:
        """Send the client the news of its request, or leave it `untold` while a backlog has much other news."""
        is_awaited = job.state != State.OPEN or job.is_urgent or job.is_new(turn.now)
        job.untold = True
        if is_awaited or self._rates[job.client].take(turn.now.monotonic_ms):
            self.send_to_client(job, job.client, turn)

    def send_to_client(self, job: Job, client: bytes, turn: Turn) -> None:
        """Send the client its request's status: the final transaction, the partial signatures, or the latest
        verdicts.
        """
        job.untold = False
        if job.final is not None:
            turn.send_about(job, Kind.FINAL, client, job.final)
            return
        if job.state == State.COSIGNING:
            turn.send_about(job, Kind.PARTLY_SIGNED, client, PartlySigned(job.parts))
            return
        nodes = tuple(
            NodeStatus(
                member.identity,
                self.reach(job, member.identity, turn.now),
                job.verdicts[member.identity][1] if member.identity in job.verdicts else None,
                beat=self._presence.wrong_clock(member.identity),
            )
            for member in job.subject.wallet.charter.members
        )
        status = Status(job.state_now(turn.now), job.codes, nodes, air_gap_of(job, self._presence, turn.now))
        turn.send_about(job, Kind.STATUS, client, status)

    def send_ended(self, trace: JobTrace, charter: Charter, turn: Turn) -> None:
        """Send the client the outcome of an ended request."""
        body: Final | Status
        if trace.final is not None:
            kind, body = Kind.FINAL, trace.final
        else:
            nodes = tuple(
                NodeStatus(member.identity, self._presence_of(member.identity, turn.now), None)
                for member in charter.members
            )
            kind, body = Kind.STATUS, Status(trace.state, trace.codes, nodes)
        turn.send_about(trace, kind, trace.client, body)

    def send_objections(self, job: Job, node: bytes, turn: Turn) -> None:
        """Show a signer the objections to a request ahead of its order, since it may have been offline for them."""
        objections = job.objections(turn.now)
        if objections is not None and self._presence.has_greeted(node):
            turn.send_about(job, Kind.ACTIVITY, node, objections)

    def pass_on_earlier(self, job: Job, node: bytes, earlier: EarlierRequest, turn: Turn) -> None:
        """Send the client the request that a node shows it, once for each node. The client verifies it."""
        if node not in job.has_shown:
            job.has_shown.add(node)
            turn.send_about(job, Kind.EARLIER_REQUEST, job.client, earlier)

    def reject(self, header: Header, code: str, turn: Turn) -> None:
        """Send a client the rejection of its request, with `code` as the reason."""
        turn.send_about(header, Kind.STATUS, header.sender, Status(StatusState.REJECTED, (code,), ()))

    def reach(self, job: Job, node: bytes, now: Now) -> str:
        """Return a node's status for a request: online, unreachable, not-asked, misbehaved or version-mismatch."""
        if node in job.culprits:
            return "misbehaved"
        if node in job.stalled and not self._presence.mismatched(node):
            return "unreachable"
        return "not-asked" if node in job.spared else self._presence_of(node, now)

    def _presence_of(self, node: bytes, now: Now) -> str:
        if self._presence.mismatched(node):
            return "version-mismatch"
        return "online" if self._presence.online(node, now.monotonic_ms) else "unreachable"


# Tells nodes and clients which of a request's signers are air-gapped, so that their screens ask for a round trip.


def air_gap_of(job: Job, presence: Presence, now: Now) -> AirGap | None:
    """Return the request's signers that answer by bundles and are not connected now, or None if there are none."""
    away = [node for node in job.nodes if node in presence.air_gapped]
    away = [node for node in away if not presence.online(node, now.monotonic_ms)]
    if not away or job.subject.is_channel_payment:
        return None
    # Only `--offline` gives a draft both a lock time and a long life.
    is_chosen = job.subject.spend.locktime > 0 and job.expires_at_ms - job.made_at_ms > _OVER_A_DAY_MS
    return tuple(sorted(job.subject.wallet.charter.participants(away))), is_chosen
