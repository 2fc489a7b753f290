"""Notifies nodes of signed payments, so that even those not asked to sign learn of every payment.

A node that was not asked gets the signed transaction first and then the client's request. During a burst of
payments, notifications are batched so that such a node wakes and syncs its disk once per batch.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container

from cluster.coordinator.signing.job import Job
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import About, Turn
from cluster.protocol.messages.kinds import Decision, Final, Kind, Propose, SignedMessage
from cluster.protocol.requests.approvals import NONCE_LIFE_MS

RUN = 3
BATCH_MS = 250
"""The batching delay. Batching starts after `RUN` consecutive payments that are less than this time apart."""

MAX_BATCH = 16

LATE = 64
"""The number of recent payments kept for resending to a node that was busy."""


def send_proposal(about: About, request: SignedMessage, node: bytes, turn: Turn) -> int:
    """Send a node a client's request, whatever its window, and return the size of the message."""
    return len(turn.send_about(about, Kind.PROPOSE, node, Propose(request), life_ms=NONCE_LIFE_MS).letter)


class PaymentNotifier:
    """The in-memory queue of payments that some node has not been notified of."""

    def __init__(self) -> None:
        self._run = 0
        self._run_until_ms = 0
        self._batch: list[Job] = []
        self._batch_until_ms = 0
        self._recent: dict[bytes, Job] = {}
        self.refused: deque[tuple[int, bytes, frozenset[bytes]]] = deque(maxlen=LATE)
        """When each of the latest payments was signed, its request id, and the nodes that had refused it."""
        self._late_ms: dict[tuple[bytes, bytes], int] = {}

    def ended(self, job: Job, final: Final, turn: Turn) -> None:
        """Notify the wallet's nodes of a signed payment. For nodes that were not asked to sign, this may be batched."""
        now_ms = turn.now.monotonic_ms
        refusing = (
            node for node, (verdict, _) in job.verdicts.items() if verdict.decision is Decision.REFUSE
        )
        self.refused.append((now_ms, job.request_id, frozenset(refusing)))
        job.spared |= job.unproposed
        job.unproposed.clear()
        for member in job.subject.wallet.charter.members:
            if member.identity not in job.spared:
                turn.send_about(job, Kind.FINAL, member.identity, final)
        if not job.spared:
            return
        self._run = self._run + 1 if now_ms < self._run_until_ms else 1
        self._run_until_ms = now_ms + BATCH_MS
        if not self._batch:
            self._batch_until_ms = now_ms + BATCH_MS
        self._batch.append(job)
        # Never delay a swap: a node must know of it to refuse to pay its invoice again.
        if self._run <= RUN or len(self._batch) >= MAX_BATCH or job.subject.spend.swaps:
            self.send_to_all(turn)

    def before_asking(self, nodes: Container[bytes], turn: Turn) -> None:
        """Flush the queued notifications of signed payments if any is for one of `nodes`. Those nodes are about
        to judge a new request, and their policies must count all earlier payments.
        """
        if any(node in nodes for job in self._batch for node in job.spared):
            self.send_to_all(turn)

    def send_to_all(self, turn: Turn) -> None:
        """Send all batched notifications now."""
        for job in self._batch:
            self._recent[job.request_id] = job
            for node in sorted(job.spared):
                self._notify(job, node, turn)
        self._batch = []
        for request_id in tuple(self._recent)[:-LATE]:
            del self._recent[request_id]

    def busy(self, node: bytes, request_id: bytes, wait_ms: int, now: Now) -> None:
        """Schedule a retry for a node that was too busy to accept a notification, for example just after starting."""
        job = self._recent.get(request_id)
        if job is not None and node in job.spared:
            backoff = job.backoff(Kind.FINAL, node)
            backoff.sent(now.monotonic_ms, len(job.request.letter))
            self._late_ms[request_id, node] = max(backoff.due_ms, now.monotonic_ms + wait_ms)

    def tick(self, turn: Turn) -> list[int]:
        """Send the notifications that are due, and return the times of the remaining ones."""
        if self._batch and self._batch_until_ms <= turn.now.monotonic_ms:
            self.send_to_all(turn)
        for (request_id, node), due_ms in tuple(self._late_ms.items()):
            if due_ms <= turn.now.monotonic_ms:
                del self._late_ms[request_id, node]
                if request_id in self._recent:
                    self._notify(self._recent[request_id], node, turn)
        return [*self._late_ms.values(), *([self._batch_until_ms] if self._batch else [])]

    def _notify(self, job: Job, node: bytes, turn: Turn) -> None:
        assert job.final is not None  # only signed jobs are queued
        turn.send_about(job, Kind.FINAL, node, job.final)
        send_proposal(job, job.request, node, turn)
