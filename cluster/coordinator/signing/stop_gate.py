"""Holds a node's order back until it has confirmed the stops that were waiting before it.

The node judges the request again when the order comes, so it then knows of each freeze or rejection that this
coordinator knew. Later stops are not waited for, or a flood of them would block every payment.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from cluster.coordinator.gathering import Gathering
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing.job import Job, Session
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import NEVER


class StopGate:
    """Says which nodes may be chosen for a request, and when a chosen one may get its order."""

    def __init__(self, presence: Presence, sync: BoardSync, gathering: Gathering) -> None:
        self._presence = presence
        self._sync = sync
        self._gathering = gathering
        self._is_holding = False

    def take_holding(self) -> bool:
        """Return True if something was held back since the last call, so that a confirmation may release it."""
        was_holding, self._is_holding = self._is_holding, False
        return was_holding

    def informed(
        self, job: Job, nodes: list[bytes], is_enough: Callable[[list[bytes]], bool], now: Now
    ) -> list[bytes]:
        """Return those of the approving `nodes` that have the stops which were waiting when they became enough."""
        if not any(self._lacks(job, node, NEVER, now) for node in nodes):
            job.stop_mark = None
            return nodes
        if job.stop_mark is None or (job.passed_ms is not None and job.passed_ms < now.monotonic_ms):
            job.stop_mark, job.passed_ms = self._sync.mark(), None
        informed = [node for node in nodes if not self._lacks(job, node, job.stop_mark, now)]
        if is_enough(informed):
            job.passed_ms = now.monotonic_ms
        elif not is_enough(nodes):  # it waits for approvals, not for stops
            job.stop_mark = None
        return informed

    def holds_order(self, job: Job, session: Session, node: bytes, now: Now) -> bool:
        """Return True if an order that is due must wait. Its repeat waits for the stops that have come meanwhile."""
        if self._lacks(job, node, session.stop_marks.setdefault(node, self._sync.mark()), now):
            return True
        del session.stop_marks[node]
        return False

    def mark(self) -> int:
        """Return a value for `holds_payment` that stands for the stops which are waiting now."""
        return self._sync.mark()

    def holds_payment(self, members: Iterable[bytes], least: int, mark: int, now: Now) -> bool:
        """Return True until `least` members have the stops before `mark`, so that every quorum has one who knows.

        With fewer online, they are asked anyway, so that the client learns who is missing.
        """
        online = [member for member in members if self._presence.serves(member, now.monotonic_ms)]
        return sum(not self._lacks_stops(member, mark, now) for member in online) < least <= len(online)

    def _lacks(self, job: Job, node: bytes, mark: int, now: Now) -> bool:
        if _is_urgent(job, node) or node in self._presence.air_gapped:  # its bundle carries the stops
            return False
        return self._lacks_stops(node, mark, now)

    def _lacks_stops(self, node: bytes, mark: int, now: Now) -> bool:
        lacks = self._gathering.is_receiving(now.monotonic_ms) or self._sync.lacks_stops(node, before=mark)
        self._is_holding |= lacks
        return lacks


def _is_urgent(job: Job, node: bytes) -> bool:
    """Return True for a refund, and for what a node's policy calls a rescue. A node that lies exempts only itself."""
    if node in job.verdicts and job.verdicts[node][0].is_rescue:
        return True
    return job.subject.spend.is_refund and not job.subject.spend.outputs_to_others
