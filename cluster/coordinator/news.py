"""How nodes hear that a payment was made. One that was not asked hears the end first, and then what it was about.

In a run of payments it hears of several at once, so it wakes and syncs once for all of them.
"""

from __future__ import annotations

from collections.abc import Container

from cluster.coordinator.job import Job
from cluster.coordinator.signing_replies import SigningReplies
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.messages.kinds import Final, Kind, Propose

RUN = 3
GATHER_MS = 250
"""After `RUN` payments that follow each other within this time, news waits this long for more."""

MOST_GATHERED = 16

LATE = 64
"""Of so many payments a node that could not listen just then hears later."""


class News:
    """The payments of which some node has not heard yet; in memory only."""

    def __init__(self, voice: SigningReplies) -> None:
        self._voice = voice
        self._run = 0
        self._run_until_ms = 0
        self._gathered: list[Job] = []
        self._gathered_until_ms = 0
        self._told: dict[bytes, Job] = {}
        self._late_ms: dict[tuple[bytes, bytes], int] = {}

    def ended(self, job: Job, final: Final, turn: Turn) -> None:
        """Tell every member of the wallet."""
        now_ms = turn.now.monotonic_ms
        for member in job.subject.wallet.charter.members:
            if member.identity not in job.spared:
                turn.send_about(job, Kind.FINAL, member.identity, final)
        if not job.spared:
            return
        self._run = self._run + 1 if now_ms < self._run_until_ms else 1
        self._run_until_ms = now_ms + GATHER_MS
        if not self._gathered:
            self._gathered_until_ms = now_ms + GATHER_MS
        self._gathered.append(job)
        # A node that knows of a swap refuses to pay its invoice again: that news never waits.
        if self._run <= RUN or len(self._gathered) >= MOST_GATHERED or job.subject.spend.swaps:
            self.send_to_all(turn)

    def before_asking(self, nodes: Container[bytes], turn: Turn) -> None:
        """These are about to judge a request: they hear of what came before it first."""
        if any(node in nodes for job in self._gathered for node in job.spared):
            self.send_to_all(turn)

    def send_to_all(self, turn: Turn) -> None:
        """Let nothing wait any longer."""
        for job in self._gathered:
            self._told[job.request_id] = job
            for node in sorted(job.spared):
                self._tell(job, node, turn)
        self._gathered = []
        for request_id in tuple(self._told)[:-LATE]:
            del self._told[request_id]

    def busy(self, node: bytes, request_id: bytes, wait_ms: int, now: Now) -> None:
        """A node has just started, say, and could not take a payment that was made without it."""
        job = self._told.get(request_id)
        if job is not None and node in job.spared:
            self._late_ms[request_id, node] = now.monotonic_ms + wait_ms

    def tick(self, turn: Turn) -> list[int]:
        """Tell those whose time has come; when the next ones are due."""
        if self._gathered and self._gathered_until_ms <= turn.now.monotonic_ms:
            self.send_to_all(turn)
        for (request_id, node), due_ms in tuple(self._late_ms.items()):
            if due_ms <= turn.now.monotonic_ms:
                del self._late_ms[request_id, node]
                if request_id in self._told:
                    self._tell(self._told[request_id], node, turn)
        return [*self._late_ms.values(), *([self._gathered_until_ms] if self._gathered else [])]

    def _tell(self, job: Job, node: bytes, turn: Turn) -> None:
        assert job.final is not None  # it has ended
        turn.send_about(job, Kind.FINAL, node, job.final)
        self._voice.resend(Kind.PROPOSE, node, Propose(job.request), job, turn)
