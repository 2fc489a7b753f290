"""Decides when a failed step is tried again, and whether its failure is news."""

from __future__ import annotations

import time
from typing import ClassVar

from assent.events import Event, Level, Progress
from cluster.errors import ClusterError
from cluster.protocol.machine.pacing import Backoff

__all__ = ["Retry", "ServiceTrouble"]

_FIRST_DELAY_MS = 1_000


class ServiceTrouble(Event, frozen=True):
    """A step has failed. `subject` names the payment, the wallet or the part of the service that it is about."""

    level: ClassVar[Level] = Level.WARNING
    subject: str
    code: str
    reason: str
    payment: str = ""

    @classmethod
    def of(cls, subject: str, error: Exception, payment: str = "") -> ServiceTrouble:
        """Describe an exception. The text of an unexpected one may hold a secret, so it is left out."""
        if isinstance(error, ClusterError):
            return cls(subject, error.code, str(error), payment)
        from assent._client.bugs import describe_bug  # `traceback` is slow to import

        return cls(subject, "bug", describe_bug(error), payment)

    def describe(self) -> str:
        """Return what failed and why."""
        return f"{self.subject}: {self.reason} ({self.code})"


class Retry:
    """Exponential back-off for one step, up to a delay of `longest_s`."""

    def __init__(self, longest_s: float) -> None:
        self.tries = 0
        self._backoff = Backoff(_FIRST_DELAY_MS, round(1_000 * longest_s))
        self._due_at = 0.0
        self._reported: set[str] = set()

    @property
    def is_due(self) -> bool:
        """True if the step may be tried now."""
        return time.monotonic() >= self._due_at

    @property
    def due_at(self) -> float:
        """The monotonic time from which the step may be tried."""
        return self._due_at

    def wait(self) -> None:
        """Sleep until the step may be tried."""
        time.sleep(max(0.0, self._due_at - time.monotonic()))

    def postpone(self) -> None:
        """Delay the next try twice as long as the last one."""
        self.tries += 1
        self._due_at = time.monotonic() + self._backoff.next_pause_ms() / 1_000

    def report(self, progress: Progress, trouble: ServiceTrouble) -> None:
        """Report a failure of the step, unless one with the same code was reported before."""
        if trouble.code not in self._reported:
            self._reported.add(trouble.code)
            progress(trouble)

    def restart(self) -> None:
        """Make the step due now, and start again with the shortest delay."""
        self.tries, self._due_at = 0, 0.0
        self._backoff.reset()
