"""Work that spans several turns. A job is a generator that yields whenever it must wait.

Jobs keep nothing that matters: whatever must outlast one is stored, and the next is chosen from what is stored.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence

from cluster.features.channels.host.troubles import unexpected
from cluster.protocol.machine.pacing import Backoff
from lightning.values import Refusal

type Job[T] = Generator[None, None, T]
Action = Callable[[], Job[None] | None]
"""Does something at once, or returns the job that does it. Either may raise `Refusal`."""

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 1_000, 30_000

_MAX_ACTIONS = 256
"""The most actions of one worker in one turn, so that no peer can keep the coordinator busy."""


def in_order[T](jobs: Sequence[Job[T]], take: Callable[[T], None]) -> Job[None]:
    """Run jobs side by side, and give `take` their results in order. A refusal waits for the jobs before its own."""
    ended: dict[int, Refusal | StopIteration] = {}
    for awaited in range(len(jobs)):
        while awaited not in ended:
            for index in range(awaited, len(jobs)):
                try:
                    if index not in ended:
                        next(jobs[index])
                except (Refusal, StopIteration) as end:
                    ended[index] = end
            if awaited not in ended:
                yield
        if isinstance(outcome := ended[awaited], Refusal):
            raise outcome
        take(outcome.value)


class Worker:
    """Runs one action at a time. After a failure it pauses, for longer each time."""

    def __init__(self, choose: Callable[[], Action | None]) -> None:
        """`choose` returns the next action, if any is due."""
        self._choose = choose
        self.trouble: Refusal | None = None
        self.failures = 0
        """How many actions in a row have failed, the last one with `trouble`."""
        self._job: Job[None] | None = None
        self._backoff = Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)

    @property
    def is_busy(self) -> bool:
        """True while a job waits."""
        return self._job is not None

    def hurry(self) -> None:
        """End the pause, because something new was asked for."""
        self._backoff = Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)

    def run(self, now_ms: int) -> bool:
        """Work until a job waits or nothing is due. Return True if an action began or ended."""
        has_moved = False
        for _ in range(_MAX_ACTIONS):
            try:
                if self._job is None:
                    if not self._backoff.is_due(now_ms):
                        break
                    if (action := self._choose()) is None:
                        self.trouble = None
                        break
                    has_moved, self._job = True, action()
                if self._job is not None and next(self._job, True) is None:
                    break
            except Refusal as refusal:
                self._pause(refusal, now_ms)
                return True
            except Exception as fault:  # the pause lets the other workers run in the next turns
                self._pause(unexpected(fault), now_ms)
                raise
            has_moved, self._job = True, None
            self._backoff.reset()
            self.trouble, self.failures = None, 0
        return has_moved

    def _pause(self, trouble: Refusal, now_ms: int) -> None:
        self._backoff.sent(now_ms)
        self._job = None
        self.trouble, self.failures = trouble, self.failures + 1
