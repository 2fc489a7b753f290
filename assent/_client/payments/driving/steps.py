"""Tells a waiting command whether the payments that it watches are slow, or have stalled."""

from __future__ import annotations

from collections.abc import Iterable

from assent._client.payment_state.rules.model import Attempt

__all__ = ["STALL_S", "Steps"]

STALL_S = 60.0
"""How long a watched payment may go without a step before it counts as stalled."""


class Steps:
    """The steps of attempts that a command has seen: the draft, each approval, the signature and the broadcast.

    Each counts once, so an attempt that goes back and forth makes no progress. Times are monotonic, and `latest_s`
    is that of the latest step, or else of the start.
    """

    def __init__(self, attempts: Iterable[Attempt], now_s: float) -> None:
        self.latest_s = now_s
        self._seen = {attempt.txid: _steps_of(attempt) for attempt in attempts}
        self._known_at_start = len(self._seen)
        self._latest_by_txid: dict[bytes, float] = {}

    def note(self, attempts: Iterable[Attempt], now_s: float) -> None:
        """Note the steps that these attempts have taken since the last look."""
        for attempt in attempts:
            seen = self._seen.setdefault(attempt.txid, set())
            if new := _steps_of(attempt) - seen:
                seen |= new
                self.latest_s = self._latest_by_txid[attempt.txid] = now_s

    @property
    def new_attempts(self) -> int:
        """How many attempts were drafted since the start."""
        return len(self._seen) - self._known_at_start

    def moving(self, now_s: float) -> set[bytes]:
        """Return the txids of the attempts that were seen to take a step, and have not stalled since."""
        return {txid for txid, step_s in self._latest_by_txid.items() if now_s - step_s < STALL_S}


def _steps_of(attempt: Attempt) -> set[str]:
    steps = {f"approved by {verdict.node}" for verdict in attempt.verdicts if verdict.decision == "approve"}
    steps.add("drafted")
    if attempt.raw:
        steps.add("signed")
    if attempt.has_evidence:
        steps.add("broadcast")
    return steps
