"""Turn the progress of a sync with the chain into events, with an estimate of the time left."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from assent._client.events import BackendWarning, SyncAdvanced
from assent.events import Progress
from chain.source import Reporter, Step

__all__ = ["SyncProgress"]

_EVERY_S = 2.0


@dataclass(slots=True)
class _Run:
    """The progress of one sync step since its first report."""

    began_s: float
    began_at: int
    done: int
    was_shown: bool = False


class SyncProgress(Reporter):
    """Turns the progress of a chain sync into events, at most one every two seconds. A quick sync stays silent."""

    def __init__(self, report: Progress, clock: Callable[[], float] = time.monotonic) -> None:
        self._report, self._clock = report, clock
        self._runs: dict[Step, _Run] = {}
        self._shown_s = clock()

    def progress(self, step: Step, done: int, total: int) -> None:
        """Report how far the step is, with an estimate from its speed so far."""
        now_s = self._clock()
        if done >= total:
            ended = self._runs.pop(step, None)
            if ended is not None and ended.was_shown:
                self._report(SyncAdvanced(step, done, total))
            return
        run = self._runs.setdefault(step, _Run(now_s, done, done))
        run.done = max(run.done, done)  # blocks are searched again for further addresses
        if now_s - self._shown_s < _EVERY_S or run.done == run.began_at:
            return
        left_s = (total - run.done) * (now_s - run.began_s) / (run.done - run.began_at)
        self._shown_s, run.was_shown = now_s, True
        self._report(SyncAdvanced(step, run.done, total, left_s))

    def warn(self, text: str) -> None:
        """Report a warning of the backend."""
        self._report(BackendWarning(text))
